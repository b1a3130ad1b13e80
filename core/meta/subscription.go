package meta

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *state) createSubscription(r *call.CreateSubscription) *model.Error {
	t, ok := s.Topic(r.Topic)
	if !ok {
		return model.TopicNotFound(s, r.Topic)
	}
	if err := t.CheckAttached(); err != nil {
		return err
	}
	ref, settings := r.Topic+"/"+r.Name, subscriptionDefaults(r.Settings)
	// The leader refuses invalid push settings. A stored entry is not validated again, so its error is not asserted.
	settings.Push, _ = model.Push{}.Patch(settings.Push)
	if s.expiresGroupSubscriptions() {
		settings = withGroupExpiry(settings)
	}
	if s.clusterVersion >= compat.V8 {
		settings = s.withGroupRetries(settings)
	}
	if d, ok := s.Subscription(ref); ok {
		if err := sameSubscription(d, r.Start, settings); err != nil {
			return err
		}
		// Off is stored as zero, which matches any value.
		if s.clusterVersion >= compat.V8 && r.Settings.CircuitBreaker == model.Off && d.Settings.CircuitBreaker == model.On {
			return differences{"circuit_breaker is on, not off"}.err("subscription", ref)
		}
		s.change(*d)
		return nil
	}
	if err := s.late(r.Known); err != nil {
		return err
	}
	if err := s.validateDeadLetters(t.Name, settings); err != nil {
		return err
	}
	if r.TopicID != 0 && r.TopicID != t.ID || len(r.StartsAt) > len(t.Partitions) {
		return model.Reasoned(model.Unavailable, model.ReasonStaleMap, retryAfter,
			"topic %q was deleted and recreated while the subscription was being created; try again", r.Topic)
	}
	if len(s.subscriptions) >= maxSubscriptions {
		return full("subscriptions", maxSubscriptions, "delete some")
	}
	if err := cmp.Or(s.checkPushLimit(model.Push{}, settings.Push), s.checkAutomatic(r.Settings)); err != nil {
		return err
	}
	if err := s.checkSubscriptionRoom(subscriptionBytes(settings.Filter, r.StartsAt)); err != nil {
		return err
	}
	d := &model.Subscription{
		ID: s.nextSubscription, Topic: t.ID, TopicName: t.Name, Name: r.Name,
		Start: r.Start, StartsAt: slices.Clone(r.StartsAt), Settings: settings,
		Coordinator: s.coordinatorOf(ref), Created: s.clock,
		Changed: s.version,
	}
	if err := s.followNames(&model.Subscription{}, d); err != nil {
		return err
	}
	s.defaultBreaker(d, 0, r.Settings.CircuitBreaker)
	s.notePushChange(d, model.Push{})
	s.putSubscription(d)
	s.nextSubscription++
	return nil
}

func sameSubscription(d *model.Subscription, start model.Start, asked model.SubscriptionSettings) *model.Error {
	if d.DetachedTopic != "" {
		return model.Errorf(model.AlreadyExists, "subscription %q belongs to a deleted topic; delete it first", d.Ref())
	}
	var diff differences
	there := d.Settings
	differs(&diff, "start", describeStart(d.Start), describeStart(start))
	differs(&diff, "mode", describeMode(there.Mode), describeMode(asked.Mode))
	differs(&diff, "key_ordered", there.KeyOrdered, asked.KeyOrdered)
	diff = append(diff, call.SubscriptionSettings.Differences(there, asked)...)
	comparePush(&diff, there.Push, asked.Push)
	return diff.err("subscription", d.Ref())
}

func describeStart(s model.Start) string {
	switch s.Kind {
	case model.StartEarliest:
		return "earliest"
	case model.StartLatest:
		return "latest"
	}
	text := time.Unix(0, int64(s.Time)).UTC().Format(time.RFC3339Nano)
	if s.Kind == model.StartEventTime {
		return "event time " + text
	}
	return text
}

func describeMode(m model.Mode) string {
	if m == model.ModeShared {
		return "shared"
	}
	return "ordered"
}

// change puts a definition in the place of the one there was. That counts as use:
// whoever relies on it has just been told that it is there.
func (s *state) change(d model.Subscription) {
	d.Changed = s.version
	s.putSubscription(&d)
}

// updateSubscription changes the settings that are not zero in the request.
func (s *state) updateSubscription(r *call.UpdateSubscription) *model.Error {
	old, ok := s.Subscription(r.Subscription)
	if !ok {
		return model.SubscriptionNotFound(s, r.Subscription)
	}
	if m := r.Settings.Mode; m != model.ModeOrdered && m != old.Settings.Mode {
		return model.Errorf(model.FailedPrecondition,
			"the mode of subscription %q is %s, which cannot be changed; create another subscription",
			r.Subscription, describeMode(old.Settings.Mode))
	}
	if r.Settings.KeyOrdered && !old.Settings.KeyOrdered {
		return model.Errorf(model.FailedPrecondition,
			"key_ordered cannot be changed for %q; create another subscription", r.Subscription)
	}
	if r.Settings.Automatic != 0 {
		return model.Invalid("created_by_share_group", "cannot be changed")
	}
	d := *old
	set, asked := &d.Settings, r.Settings
	*set = withoutDeadLetters(call.SubscriptionSettings.Update(*set, asked), asked)
	var err *model.Error
	set.Push, err = set.Push.Patch(asked.Push)
	if r.KeepPushSettings && asked.Push.URL == model.NoPush {
		set.Push = old.Settings.PushWithoutEndpoint()
	}
	// The content type ends with its format. Only a request that names both is a mistake.
	if asked.PushContentType == "" && !set.Push.Format.PostsPayload() {
		set.PushContentType = ""
	}
	if s.endsGroupExpiry(old.Settings, asked) {
		set.ExpireWhenUnusedIn = 0
	}
	if err := cmp.Or(err, checkNameRemoval(old, asked), takeFromGroup(set)); err != nil {
		return err
	}
	if err := cmp.Or(validateTogether(*set), s.checkPushLimit(old.Settings.Push, set.Push)); err != nil {
		return err
	}
	if err := s.followNames(old, &d); err != nil {
		return err
	}
	if err := s.validateDeadLetters(d.TopicName, *set); err != nil {
		return err
	}
	if err := s.checkSubscriptionRoom(len(set.Filter) - len(old.Settings.Filter)); err != nil {
		return err
	}
	s.defaultBreaker(&d, old.Settings.MaxAttempts, asked.CircuitBreaker)
	s.notePushChange(&d, old.Settings.Push)
	s.change(d)
	return nil
}

func (s *state) deleteSubscription(r *call.DeleteSubscription) *model.Error {
	d, ok := s.Subscription(r.Subscription)
	if !ok {
		return model.SubscriptionNotFound(s, r.Subscription)
	}
	s.dropSubscriptions(d)
	return nil
}

// expireSubscription deletes what is still as its coordinator knew it.
func (s *state) expireSubscription(r *call.ExpireSubscription) {
	if d, ok := s.SubscriptionByID(r.ID); ok && d.Changed == r.Changed {
		s.dropSubscriptions(d)
	}
}

// leaveDeadLetterTopic marks the topic to which a subscription has sent its dead letters so far.
func (s *state) leaveDeadLetterTopic(d *model.Subscription) {
	t, exists := s.Topic(d.Settings.DeadLetterTopic)
	if !exists || t.WasDeadLetterTopic || s.clusterVersion < compat.V8 {
		return
	}
	marked := *t
	marked.WasDeadLetterTopic = true
	s.putTopic(&marked)
}

// validateDeadLetters refuses a dead-letter topic that is not there, and one
// whose own subscriptions would send a message back to where it came from.
func (s *state) validateDeadLetters(topic string, settings model.SubscriptionSettings) *model.Error {
	to := settings.DeadLetterTopic
	if to == "" {
		return nil
	}
	if t, ok := s.Topic(to); !ok || t.Detached {
		return model.TopicNotFound(s, to)
	}
	seen := map[string]bool{}
	paths := [][]string{{topic, to}}
	for len(paths) > 0 {
		path := paths[0]
		paths = paths[1:]
		at := path[len(path)-1]
		if at == topic {
			return model.Invalid("dead_letter_topic", "would create a cycle of dead-letter topics: %s",
				strings.Join(path, " → "))
		}
		if seen[at] {
			continue
		}
		seen[at] = true
		for _, d := range s.subscriptionsNamed(at) {
			if next := d.Settings.DeadLetterTopic; next != "" {
				paths = append(paths, append(slices.Clone(path), next))
			}
		}
	}
	return nil
}
