package authz

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A subscription that a share group has created, or that is declared as the group's, is that group's state, like a
// consumer group's offsets. On the Kafka listener, the permissions on the group and the topic therefore suffice for it.
// Any other subscription needs its own permissions, whatever group has its name.

// allowsThroughGroup reports whether a call on a subscription is allowed because that belongs to a share group.
func (k checker) allowsThroughGroup(c call.Client, ref string) bool {
	if !k.isKafka || k.catalog == nil {
		return false
	}
	s, exists := k.catalog.Subscription(ref)
	if !exists || !s.Settings.BelongsToGroup() {
		return false
	}
	group := s.Settings.ShareGroup
	switch c.(type) {
	case *call.GetSubscription:
		return k.rules.ShowGroup(group) && k.rules.ShowTopic(s.TopicName)
	case *call.BindShareGroup, *call.Pull, *call.Ack, *call.Nack, *call.ExtendLease, *call.Seek:
		return k.rules.AllowGroup(auth.Consume, group) && k.rules.Allow(auth.Consume, s.TopicName)
	}
	return false
}

func (k checker) needGroup(p auth.Permission, group string) *model.Error {
	if k.rules.AllowGroup(p, group) {
		return nil
	}
	err := k.lacks(p, auth.GroupPrefix+group)
	err.Field = "group"
	return err
}

// declareGroup checks a declaration, which decides what the group reads and keeps consumer groups from its name.
func (k checker) declareGroup(asked model.SubscriptionSettings) *model.Error {
	if asked.DeclaredGroup == "" || asked.DeclaredGroup == model.NoName {
		return nil
	}
	return k.needGroup(auth.Manage, asked.DeclaredGroup)
}

// bindShareGroup lets only a caller that may read the whole topic create the subscription. A rule for the
// subscription alone may count on its filter.
func (k checker) bindShareGroup(c *call.BindShareGroup) *model.Error {
	if err := k.needGroup(auth.Consume, c.Group); err != nil {
		return err
	}
	if k.catalog == nil {
		return k.need(auth.Consume, c.Topic)
	}
	ref := model.ShareSubscriptionRef(k.catalog, c.Group, c.Topic)
	if k.allowsThroughGroup(c, ref) {
		return nil
	}
	if _, exists := k.catalog.Subscription(ref); exists {
		return k.need(auth.Consume, ref)
	}
	if err := k.need(auth.Consume, c.Topic); err != nil {
		return err
	}
	// Dead letters are copies, so whoever has chosen their topic must be allowed to read the messages.
	config := k.catalog.GroupConfig(c.Group)
	grantor := auth.Caller{Principal: config.Grantor, Groups: auth.Groups(config.GrantorGroups),
		Kafka: auth.KafkaNeeds{Topic: auth.KafkaRead}}
	if config.Grantor == "" || call.PolicyOf(k.catalog).RulesOf(grantor).Allow(auth.Consume, c.Topic) {
		return nil
	}
	err := model.Errorf(model.PermissionDenied, "the dead-letter topic of group %q was set by principal %q, which lacks "+
		"the consume permission on this topic; grant that, or set errors.deadletterqueue.topic.name again",
		c.Group, config.Grantor)
	err.Field = "dead_letter_topic"
	return err
}

func (k checker) configureGroup(r *call.ConfigureGroup) *model.Error {
	if err := k.needGroup(auth.Manage, r.Config.Name); err != nil || !r.ChangesSubscriptions() {
		return err
	}
	var asked model.SubscriptionSettings
	shares := k.catalog
	futureTopic := "" // of the subscriptions that the group has yet to create
	if r.SetsMaxAttempts {
		asked.MaxAttempts = cmp.Or(r.Config.Share.MaxAttempts, model.DefaultShareAttempts)
		futureTopic = shares.GroupConfig(r.Config.Name).Share.DeadLetterTopic
	}
	if r.SetsDeadLetterTopic {
		asked.DeadLetterTopic = r.Config.Share.DeadLetterTopic
		futureTopic = asked.DeadLetterTopic
	}
	if err := k.publishDeadLetters(futureTopic); err != nil {
		return err
	}
	endsDeadLetters := r.SetsDeadLetterTopic && asked.DeadLetterTopic == ""
	for _, s := range shares.ShareSubscriptions(r.Config.Name) {
		var err *model.Error
		switch {
		case !s.Settings.BelongsToGroup():
			err = k.updateSubscription(&call.UpdateSubscription{Subscription: s.Ref(), Settings: asked})
		case !endsDeadLetters:
			err = k.deadLetter(s.TopicName, k.reroutedTopic(s.Ref(), asked))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (k checker) unbindShareGroup(r *call.UnbindShareGroup) *model.Error {
	err := k.needGroup(auth.Manage, r.Group)
	if err != nil || r.Topic == "" || k.rules.Allow(auth.Manage, r.Topic) {
		return err
	}
	return k.need(auth.Consume, r.Topic)
}

func (k checker) getGroupConfig(c *call.GetGroupConfig) *model.Error {
	if c.Group == "" || k.rules.ShowGroup(c.Group) {
		return nil // see FilterResult
	}
	err := k.describe(false, auth.GroupPrefix+c.Group)
	err.Field = "group"
	return err
}

// OwnGroupConfig returns the call with the grantor of the dead-letter topic that it sets, if any. It does not modify c.
func OwnGroupConfig(policy auth.Policy, caller auth.Caller, c call.Client) call.Client {
	admin, isAdmin := c.(*call.Admin)
	if !isAdmin {
		return c
	}
	r, configures := admin.Request.(*call.ConfigureGroup)
	if !configures {
		return c
	}
	r = new(*r)
	r.Config.Grantor, r.Config.GrantorGroups = "", ""
	if r.Config.Share.DeadLetterTopic != "" && !policy.RulesOf(caller).Allow(auth.Admin, "") {
		r.Config.Grantor, r.Config.GrantorGroups = caller.Principal, string(policy.ViewerOf(caller).Groups)
	}
	return &call.Admin{Request: r}
}
