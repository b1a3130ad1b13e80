package refmodel

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *step) admin(q call.Request, o call.Options) {
	switch q := q.(type) {
	case *call.WithOptions:
		s.admin(q.Request, q.Options)
	case *call.CreateTopic:
		s.createTopic(q, o)
	case *call.UpdateTopic:
		s.updateTopic(q, o)
	case *call.DeleteTopic:
		s.deleteTopic(q)
	case *call.DetachTopic:
		if t := s.needTopic(q.Name); !s.refused() {
			t.name = ""
		}
	case *call.UpdateSubscription:
		s.updateSubscription(q, o)
	case *call.DeleteSubscription:
		if s.needSub(q.Subscription); !s.refused() {
			s.deleteSubscriptions(func(d *sub) bool { return d.ref == q.Subscription })
		}
	case *call.ChangePolicy:
		s.changePolicy(&q.Change)
	default:
		expect(false, "%T is not modeled", q)
	}
	s.topics = slices.DeleteFunc(s.topics, func(t topic) bool { return t.name == "" && !s.hasSubscriptions(&t) })
}

func (st *state) hasSubscriptions(t *topic) bool {
	return find(st.subscriptions, func(d *sub) bool { return d.topic == t.id }) != nil
}

func (st *state) subAliased(alias string) *sub {
	return find(st.subscriptions, func(d *sub) bool { return d.alias == alias && alias != "" })
}

// retention returns how long a topic keeps messages, for itself or a subscription.
func (st *state) retention(t *topic) time.Duration {
	longest := t.settings.RetentionTime
	for _, d := range st.subscriptions {
		if d.topic == t.id {
			longest = max(longest, d.retention)
		}
	}
	return longest
}

// patch sets a field unless the update leaves it out. The value none removes the setting.
func patch[T comparable](field *T, update, none T) {
	var zero T
	switch update {
	case zero:
	case none:
		*field = zero
	default:
		*field = update
	}
}

func patchLabels(old map[string]string, o call.Options) map[string]string {
	return patchMap(old, o.Labels, o.RemoveLabels)
}

func patchKafkaConfig(old map[string]string, o call.Options) map[string]string {
	return patchMap(old, o.KafkaConfig, o.RemoveKafkaConfig)
}

func patchMap(old map[string]string, set model.Labels, remove []string) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, old)
	for _, key := range remove {
		delete(labels, key)
	}
	for _, l := range set {
		labels[l.Key] = l.Value
	}
	return labels
}

// patchTopic returns the settings after an update, and adds a refusal if they conflict.
func (s *step) patchTopic(set, update model.TopicSettings) model.TopicSettings {
	patch(&set.Replicas, update.Replicas, 0)
	patch(&set.RetentionTime, update.RetentionTime, 0)
	patch(&set.RetentionBytes, update.RetentionBytes, math.MaxUint64)
	patch(&set.LocalRetentionTime, update.LocalRetentionTime, model.NoLocalRetention)
	patch(&set.MaxMessageBytes, update.MaxMessageBytes, 0)
	s.refuseIf(set.LocalRetentionTime > set.RetentionTime, model.InvalidArgument)
	return set
}

func (s *step) createTopic(q *call.CreateTopic, o call.Options) {
	defaults := model.TopicSettings{Replicas: 3, RetentionTime: 7 * 24 * time.Hour, MaxMessageBytes: 1 << 20}
	set, t := s.patchTopic(defaults, q.Settings), s.topicNamed(q.Name)
	if t != nil && !s.refusedEarly() {
		same := (&step{}).patchTopic(t.settings, q.Settings) == t.settings && cmp.Or(q.Owner, t.owner) == t.owner &&
			cmp.Or(int(q.Partitions), len(t.logs)) == len(t.logs) && maps.Equal(patchLabels(t.labels, o), t.labels) &&
			maps.Equal(patchKafkaConfig(t.kafkaConfig, o), t.kafkaConfig)
		s.refuseIf(!same || o.Exclusive, model.AlreadyExists)
	}
	if !s.refused() && t == nil {
		s.lastTopic++
		s.topics = append(s.topics, topic{id: s.lastTopic, name: q.Name, owner: q.Owner, settings: set,
			labels: patchLabels(nil, o), kafkaConfig: patchKafkaConfig(nil, o),
			logs: make([]partitionLog, cmp.Or(q.Partitions, 1)), created: s.now})
	}
}

func (s *step) updateTopic(q *call.UpdateTopic, o call.Options) {
	t := s.needTopic(q.Name)
	if s.refusedEarly() {
		return
	}
	set, partitions := s.patchTopic(t.settings, q.Settings), cmp.Or(int(q.Partitions), len(t.logs))
	s.refuseIf(set.Replicas != t.settings.Replicas, model.Unimplemented)
	s.refuseIf(partitions < len(t.logs), model.FailedPrecondition)
	if s.refused() {
		return
	}
	t.settings, t.labels, t.kafkaConfig = set, patchLabels(t.labels, o), patchKafkaConfig(t.kafkaConfig, o)
	for len(t.logs) < partitions {
		t.logs = append(t.logs, partitionLog{})
		for i := range s.subscriptions {
			if d := &s.subscriptions[i]; d.topic == t.id {
				d.partitions = append(d.partitions, partition{fence: d.generation})
				d.changed, d.reassigned = s.now.To, s.now.To
			}
		}
	}
}

func (s *step) deleteTopic(q *call.DeleteTopic) {
	t := s.needTopic(q.Name)
	inUse := find(s.subscriptions, func(d *sub) bool { return d.settings.DeadLetterTopic == q.Name }) != nil
	s.refuseIf(t != nil && !q.Force && (inUse || s.hasSubscriptions(t)), model.FailedPrecondition)
	if isRefused := s.Err != nil && s.Err.Code == model.FailedPrecondition; isRefused && t != nil && !q.Force {
		waiting, _ := s.waiting(t, 0) // the model does not know whether the catalog has marked the topic
		s.refuseIf(q.Name == DeadLetterTopic && len(waiting) > 0, model.FailedPrecondition)
	}
	if s.refused() {
		return
	}
	s.deleteSubscriptions(func(d *sub) bool { return d.topic == t.id })
	if t.name = ""; q.Name == DeadLetterTopic {
		clear(s.letters)
		s.anyLetters = false
	}
}

func (s *step) deleteSubscriptions(match func(*sub) bool) {
	s.subscriptions = slices.DeleteFunc(s.subscriptions, func(d sub) bool {
		for i := 0; i < len(d.pulls) && match(&d); i++ {
			s.ended = append(s.ended, d.pulls[i].call)
		}
		return match(&d)
	})
}

// patchSubscription returns the settings after an update, and adds a refusal if they conflict.
func (s *step) patchSubscription(ref string, set, update model.SubscriptionSettings) model.SubscriptionSettings {
	patch(&set.Mode, update.Mode, model.ModeOrdered)
	patch(&set.KeyOrdered, update.KeyOrdered, false)
	patch(&set.AckDeadline, update.AckDeadline, 0)
	patch(&set.SessionTimeout, update.SessionTimeout, 0)
	patch(&set.MaxAttempts, update.MaxAttempts, model.Unlimited)
	patch(&set.DeadLetterTopic, update.DeadLetterTopic, "")
	patch(&set.MinBackoff, update.MinBackoff, 0)
	patch(&set.MaxBackoff, update.MaxBackoff, 0)
	patch(&set.MaxInFlightMember, update.MaxInFlightMember, model.Unlimited)
	patch(&set.MaxInFlight, update.MaxInFlight, model.Unlimited)
	patch(&set.Filter, update.Filter, "")
	patch(&set.ExpireWhenUnusedIn, update.ExpireWhenUnusedIn, model.NeverExpires)
	set.Push = s.patchPush(ref, set.Push, update.Push)
	s.refuseIf(set.Push.URL != "" && set.Mode != model.ModeShared, model.InvalidArgument)
	if update.MaxAttempts == model.Unlimited {
		set.DeadLetterTopic = ""
	}
	s.refuseIf((set.MaxAttempts == 0) != (set.DeadLetterTopic == "") || set.KeyOrdered && set.Mode != model.ModeShared ||
		set.MaxBackoff != 0 && set.MinBackoff > set.MaxBackoff, model.InvalidArgument)
	return set
}

func (s *step) needDeadLetterTopic(set model.SubscriptionSettings) {
	if set.DeadLetterTopic != "" {
		s.needTopic(set.DeadLetterTopic)
	}
}

func (s *step) createSubscription(q *call.CreateSubscriptionCall) {
	ref, o, t := q.Topic+"/"+q.Name, cmp.Or(q.Options, &call.Options{}), s.needTopic(q.Topic)
	defaults := model.SubscriptionSettings{AckDeadline: 30 * time.Second, SessionTimeout: 10 * time.Second}
	set, d, from := s.patchSubscription(ref, defaults, q.Settings), s.subNamed(ref), s.subNamed(q.From)
	s.refuseIf(q.From != "" && (from == nil || t == nil || from.topic != t.id), model.NotFound)
	other := s.subAliased(o.Alias)
	s.refuseIf(other != nil && other != d, model.AlreadyExists)
	if d == nil {
		s.needDeadLetterTopic(set)
	} else if t != nil {
		s.refuseIf(d.topic != t.id || d.start != q.Start || !sameSettings(d.settings, set) || o.Exclusive ||
			cmp.Or(o.Alias, d.alias) != d.alias || cmp.Or(o.Retention, d.retention) != d.retention ||
			!maps.Equal(patchLabels(d.labels, *o), d.labels), model.AlreadyExists)
	}
	if s.refused() {
		return
	}
	got := &s.Result.(*call.CreateSubscriptionCallResult).Subscription
	if d == nil {
		created := sub{id: got.ID, ref: ref, alias: o.Alias, topic: t.id, start: q.Start, settings: set,
			retention: o.Retention, labels: patchLabels(nil, *o), generation: model.FirstGeneration(got.ID), uneven: never}
		expectEqual("start offsets", len(got.StartsAt), len(t.logs))
		for p, offset := range got.StartsAt {
			if from != nil {
				s.observeCursor(from, p, offset)
			} else {
				expectEqual("start offset", offset, s.locate(&t.logs[p], q.Start))
			}
			created.partitions = append(created.partitions, partition{})
			created.partitions[p].reset(len(t.logs[p].messages), offset, created.generation)
		}
		s.subscriptions = append(s.subscriptions, created)
	}
	s.checkSubscription(got)
}

func (s *step) updateSubscription(q *call.UpdateSubscription, o call.Options) {
	d := s.needSub(q.Subscription)
	if s.refusedEarly() {
		return
	}
	set := s.patchSubscription(d.ref, d.settings, q.Settings)
	s.refuseIf(set.Mode != d.settings.Mode || set.KeyOrdered != d.settings.KeyOrdered, model.FailedPrecondition)
	if s.needDeadLetterTopic(set); !s.refused() {
		d.formerAckDeadline = d.settings.AckDeadline
		d.settings, d.labels, d.retention = set, patchLabels(d.labels, o), cmp.Or(o.Retention, d.retention)
		d.changed = s.now.To
	}
}
