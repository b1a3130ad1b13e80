package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// maxAutomaticSubscriptions keeps consumers, who need no manage permission for them, from using up maxSubscriptions.
	maxAutomaticSubscriptions = maxSubscriptions / 2
	// maxGroupConfigBytes bounds the configurations of all groups, which outlive them.
	maxGroupConfigBytes = 4 << 20
)

func byConfigName(c *model.GroupConfig, name string) int { return strings.Compare(c.Name, name) }

// GroupConfig implements model.Catalog.
func (s *state) GroupConfig(name string) model.GroupConfig {
	if i, found := slices.BinarySearchFunc(s.groupConfigs, name, byConfigName); found {
		return *s.groupConfigs[i]
	}
	return model.GroupConfig{Name: name}
}

// ConfiguredGroups implements model.Catalog.
func (s *state) ConfiguredGroups() (names []string) {
	for _, c := range s.groupConfigs {
		names = append(names, c.Name)
	}
	return names
}

// ShareGroups implements model.Catalog.
func (s *state) ShareGroups() []string { return s.index.shareGroupNames }

// ShareSubscriptions implements model.Catalog.
func (s *state) ShareSubscriptions(group string) []*model.Subscription {
	return slices.Clone(s.index.shareGroup[group])
}

func (s *state) indexShareGroup(d *model.Subscription) {
	if group := d.Settings.ShareGroup; group != "" {
		s.index.shareGroup[group] = model.PutSorted(s.index.shareGroup[group], d, d.Ref(), bySubscriptionRef)
		s.index.shareGroupNames = model.PutSorted(s.index.shareGroupNames, group, group, strings.Compare)
	}
}

func (s *state) unindexShareGroup(d *model.Subscription) {
	group := d.Settings.ShareGroup
	if group == "" {
		return
	}
	s.index.shareGroup[group] = model.DeleteSorted(s.index.shareGroup[group], []string{d.Ref()}, bySubscriptionRef)
	if len(s.index.shareGroup[group]) == 0 {
		delete(s.index.shareGroup, group)
		s.index.shareGroupNames = model.DeleteSorted(s.index.shareGroupNames, []string{group}, strings.Compare)
	}
}

// checkAutomatic refuses a subscription that a share group is creating, if it is one too many or its settings are
// out of date.
func (s *state) checkAutomatic(asked model.SubscriptionSettings) *model.Error {
	if asked.Automatic != model.On {
		return nil
	}
	if s.totals.automaticSubscriptions >= maxAutomaticSubscriptions {
		return full("subscriptions of share groups", maxAutomaticSubscriptions, "delete unused groups")
	}
	if asked != s.GroupConfig(asked.ShareGroup).Share.Settings(asked.ShareGroup) {
		return groupChanged(asked.ShareGroup)
	}
	return nil
}

func groupChanged(name string) *model.Error {
	return model.Reasoned(model.Unavailable, call.ReasonGroupChanged, retryAfter,
		"the configuration or a subscription of group %q has changed during the request; try again", name)
}

func validateGroupConfig(c *model.GroupConfig) *model.Error {
	if c.Share.StartAge < 0 {
		return model.Invalid("start", "must not be in the future")
	}
	return cmp.Or(model.ValidateGroupName("group", c.Name), c.Values.Validate("kafka_config"),
		validateSettings(c.Share.Settings(c.Name)))
}

func groupConfigBytes(c *model.GroupConfig) int {
	const overheadBytes = 128
	if len(c.Values) == 0 && c.Share == (model.ShareSettings{}) {
		return 0 // it is not stored
	}
	grantorBytes := len(c.Grantor) + len(c.GrantorGroups)
	return overheadBytes + len(c.Name) + grantorBytes + len(c.Share.DeadLetterTopic) + labelBytes(c.Values)
}

// configureGroup changes the configuration and all subscriptions, or nothing.
func (s *state) configureGroup(r *call.ConfigureGroup) *model.Error {
	old, next := s.GroupConfig(r.Config.Name), r.Config
	if old.Changed > r.Based {
		return groupChanged(old.Name)
	}
	if !r.SetsDeadLetterTopic {
		next.Share.DeadLetterTopic = old.Share.DeadLetterTopic
		next.Grantor, next.GrantorGroups = old.Grantor, old.GrantorGroups
	} else if name := next.Share.DeadLetterTopic; name != "" {
		if t, exists := s.Topic(name); !exists || t.Detached {
			return model.TopicNotFound(s, name)
		}
	}
	growth := groupConfigBytes(&next) - groupConfigBytes(&old)
	if growth > 0 && s.totals.groupConfigBytes+growth > maxGroupConfigBytes {
		return model.Errorf(model.ResourceExhausted,
			"the cluster has reached its limit of %d bytes of group configuration; remove some", maxGroupConfigBytes)
	}
	updated, err := s.configuredSubscriptions(r)
	if err != nil {
		return err
	}
	for _, d := range updated {
		s.change(d)
	}
	next.Changed = s.version
	s.totals.groupConfigBytes += growth
	if groupConfigBytes(&next) == 0 {
		s.groupConfigs = slices.DeleteFunc(s.groupConfigs, func(c *model.GroupConfig) bool { return c.Name == next.Name })
	} else {
		s.groupConfigs = model.PutSorted(s.groupConfigs, &next, next.Name, byConfigName)
	}
	return nil
}

// configuredSubscriptions returns copies of a group's subscriptions with the settings that a command names.
func (s *state) configuredSubscriptions(r *call.ConfigureGroup) (updated []model.Subscription, err *model.Error) {
	if !r.ChangesSubscriptions() {
		return nil, nil
	}
	wanted := r.Config.Share.Settings(r.Config.Name)
	for _, old := range s.index.shareGroup[r.Config.Name] {
		if old.Changed > r.Based { // the gateway may not have checked the caller's permission on it
			return nil, groupChanged(r.Config.Name)
		}
		d := *old
		set := &d.Settings
		if r.SetsAckDeadline {
			set.AckDeadline = wanted.AckDeadline
		}
		if r.SetsDeadLetterTopic {
			set.DeadLetterTopic = wanted.DeadLetterTopic
		}
		if needsLimit := set.DeadLetterTopic != "" && set.MaxAttempts == 0; r.SetsMaxAttempts || needsLimit {
			set.MaxAttempts = wanted.MaxAttempts
		}
		mayDrop := r.SetsMaxAttempts || r.SetsDeadLetterTopic
		if s.clusterVersion >= compat.V8 && mayDrop && set.DeadLetterTopic == "" && r.Config.Share.MaxAttempts == 0 {
			set.MaxAttempts = 0
		}
		s.defaultBreaker(&d, old.Settings.MaxAttempts, 0)
		if set.MaxAttempts > 0 && set.DeadLetterTopic == "" && !set.Discards() {
			return nil, model.Errorf(model.FailedPrecondition, "subscription %s would drop messages after their last "+
				"attempt, and the group has not created it; give it a dead-letter topic", d.Ref())
		}
		if r.SetsDeadLetterTopic {
			if err := s.validateDeadLetters(d.TopicName, *set); err != nil {
				return nil, err
			}
		}
		updated = append(updated, d)
	}
	return updated, nil
}

func (s *state) unbindShareGroup(r *call.UnbindShareGroup) {
	for _, old := range s.ShareSubscriptions(r.Group) {
		switch {
		case r.Topic != "" && old.TopicName != r.Topic:
		case old.Settings.DeclaredGroup != "": // the group's next consumer would otherwise start anew, and skip the backlog
		case old.Settings.Automatic == model.On:
			s.dropSubscriptions(old)
		default:
			d := *old
			d.Settings.ShareGroup = ""
			s.putSubscription(&d)
		}
	}
}

// withoutAutomatic leaves out the subscriptions that go with their topic, as a share group's state does in Kafka.
func withoutAutomatic(list []*model.Subscription) []*model.Subscription {
	return drop(list, func(d *model.Subscription) bool { return d.Settings.Automatic == model.On })
}
