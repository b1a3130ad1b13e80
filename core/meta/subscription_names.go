package meta

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/model"
)

// The settings PubSubName and DeclaredGroup decide a subscription's Alias and ShareGroup, by which the clients of the
// other protocols find it. Without them, nothing here has an effect.

// followNames completes next, the definition that is to replace old. For a creation, old is the zero value.
func (s *state) followNames(old, next *model.Subscription) *model.Error {
	return cmp.Or(s.followPubSubName(old, next), s.followDeclaredGroup(old, next))
}

func (s *state) followPubSubName(old, next *model.Subscription) *model.Error {
	name := next.Settings.PubSubName
	switch {
	case name == old.Settings.PubSubName:
		return nil
	case old.IsFromPubSub() && name == old.Alias:
		next.Settings.PubSubName = ""
		return nil
	case old.IsFromPubSub():
		return fixedAlias(old)
	}
	if _, isTaken := s.SubscriptionByAlias(name); isTaken {
		return model.Errorf(model.AlreadyExists, "another subscription has the Pub/Sub name %q", name)
	}
	if err := s.checkLabelRoom(len(name) - len(old.Alias)); err != nil {
		return err
	}
	next.Alias = name
	return nil
}

// fixedAlias refuses to rename a subscription whose native name follows from its alias. Its client could afterwards
// neither find it nor create it again.
func fixedAlias(d *model.Subscription) *model.Error {
	return model.Errorf(model.FailedPrecondition, "a Pub/Sub client has created subscription %s as %q, so it keeps "+
		"that name; create another subscription", d.Ref(), d.Alias)
}

func (s *state) followDeclaredGroup(old, next *model.Subscription) *model.Error {
	was, set := &old.Settings, &next.Settings
	if set.DeclaredGroup != was.DeclaredGroup {
		if usedBy := was.ShareGroup; was.DeclaredGroup == "" && usedBy != "" && usedBy != set.DeclaredGroup {
			return model.Errorf(model.FailedPrecondition, "share group %q uses subscription %s; delete that group first",
				usedBy, next.Ref())
		}
		set.ShareGroup = set.DeclaredGroup
	}
	if set.ShareGroup == was.ShareGroup {
		return nil
	}
	// A group's own request is based on a catalog that did not have the declaration yet.
	isByGroup := set.ShareGroup != set.DeclaredGroup
	if isByGroup && set.DeclaredGroup != "" {
		return groupChanged(set.ShareGroup)
	}
	for _, other := range s.index.shareGroup[set.ShareGroup] {
		switch {
		case other.TopicName != next.TopicName:
		case !isByGroup:
			return model.Errorf(model.AlreadyExists, "share group %q already reads this topic through subscription %s; "+
				"stop its consumers before you move it", set.ShareGroup, other.Ref())
		case other.Settings.DeclaredGroup != "":
			return groupChanged(set.ShareGroup)
		}
	}
	return nil
}

// checkNameRemoval refuses to remove a name that no setting has given, which would otherwise seem to succeed.
func checkNameRemoval(d *model.Subscription, asked model.SubscriptionSettings) *model.Error {
	switch {
	case asked.PubSubName == model.NoName && d.IsFromPubSub():
		return fixedAlias(d)
	case asked.DeclaredGroup == model.NoName && d.Settings.Automatic == model.On:
		return model.Errorf(model.FailedPrecondition, "share group %q has created subscription %s, which is not declared; "+
			"delete the subscription or the group", d.Settings.ShareGroup, d.Ref())
	}
	return nil
}

// takeFromGroup makes a subscription that a share group has created the operator's, once that declares it.
func takeFromGroup(set *model.SubscriptionSettings) *model.Error {
	if set.Automatic != model.On || set.DeclaredGroup == "" || set.DeclaredGroup != set.ShareGroup {
		return nil
	}
	if set.Discards() {
		return model.Invalid("max_delivery_attempts", "needs a dead-letter topic once the subscription is declared, "+
			"because it then drops no messages; set one, or 0 attempts for no limit")
	}
	set.Automatic = 0
	return nil
}
