package refmodel

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// describe checks the calls that change nothing.
func (s *step) describe(q call.Client) {
	switch q := q.(type) {
	case *call.GetTopic:
		if t := s.needTopic(q.Name); !s.refused() {
			s.getTopic(t, q, s.Result.(*call.GetTopicResult))
		}
	case *call.GetSubscription:
		if d := s.needSub(q.Subscription); !s.refused() {
			s.getSubscription(d, s.Result.(*call.GetSubscriptionResult))
		}
	case *call.ListSnapshots:
		if d := s.needSub(q.Subscription); !s.refused() {
			got := map[string][]model.Offset{}
			for _, saved := range s.Result.(*call.SnapshotsResult).Snapshots {
				for _, c := range saved.Cursors {
					got[saved.Name] = append(got[saved.Name], c.Offset)
				}
			}
			expectEqual("snapshots", got, d.snapshots)
		}
	case *call.ListTopics:
		s.listTopics()
	case *call.ListSubscriptions:
		s.listSubscriptions(q)
	case *call.Lookup:
		s.lookup(q)
	case *call.ListScheduled:
		s.listScheduled(q)
	case *call.GetRedrive:
		s.getRedrive(q)
	case *call.GetCluster:
		s.refused()
	default:
		expect(false, "%T is not modeled", q)
	}
}

func (s *step) checkTopic(got *model.Topic) {
	t := s.topicNamed(got.Name)
	expect(t != nil, "topic %s does not exist", got.Name)
	expectEqual("owner, partitions, settings, retention, labels and Kafka configuration",
		[]any{got.Owner, len(got.Partitions), got.Settings, got.Retention(), got.Labels, got.KafkaConfig},
		[]any{t.owner, len(t.logs), t.settings, s.retention(t), model.LabelsOf(t.labels), model.LabelsOf(t.kafkaConfig)})
}

func (s *step) checkSubscription(got *model.Subscription) {
	d := s.subNamed(got.Ref())
	expect(d != nil, "subscription %s does not exist", got.Ref())
	expectEqual("ID, alias, start, settings, retention, labels and detachment",
		[]any{got.ID, got.Alias, got.Start, got.Settings, got.Retention, got.Labels, got.DetachedTopic != ""},
		[]any{d.id, d.alias, d.start, s.visibleSettings(d), d.retention, model.LabelsOf(d.labels),
			s.topicOf(d).name == ""})
}

func (s *step) listTopics() {
	s.refused()
	var got, want []string
	for _, t := range s.Result.(*call.ListTopicsResult).Topics {
		if !t.Detached {
			s.checkTopic(&t)
			got = append(got, t.Name)
		}
	}
	for _, t := range s.topics {
		if t.name != "" && s.rulesOf(s.caller()).show(t.name) {
			want = append(want, t.name)
		}
	}
	expectEqual("topics", got, slices.Sorted(slices.Values(want)))
}

func (s *step) listSubscriptions(q *call.ListSubscriptions) {
	var t *topic
	if q.Topic != "" {
		t = s.needTopic(q.Topic)
	}
	if s.refused() {
		return
	}
	var got, want []string
	for _, d := range s.Result.(*call.ListSubscriptionsResult).Subscriptions {
		s.checkSubscription(&d)
		got = append(got, d.Ref())
	}
	for _, d := range s.subscriptions {
		if (t == nil || d.topic == t.id) && s.rulesOf(s.caller()).show(d.ref) {
			want = append(want, d.ref)
		}
	}
	expectEqual("subscriptions", got, slices.Sorted(slices.Values(want)))
}

func (s *step) lookup(q *call.Lookup) {
	d := s.subAliased(q.Alias)
	if s.refuseIf(q.Alias != "" && d == nil, model.NotFound); q.Alias == "" {
		s.needTopic(q.Topic)
	}
	if s.refused() {
		return
	}
	if got := s.Result.(*call.LookupResult); d != nil {
		expectEqual("subscription", got.Subscription.Ref(), d.ref)
		s.checkSubscription(&got.Subscription)
	} else {
		expectEqual("topic", got.Topic.Name, q.Topic)
		s.checkTopic(&got.Topic)
	}
}

func (s *step) getTopic(t *topic, q *call.GetTopic, got *call.GetTopicResult) {
	s.checkTopic(&got.Topic)
	for p := 0; p < len(got.Partitions) && t.name != DeadLetterTopic; p++ {
		status := &got.Partitions[p]
		expectError(status.Err)
		expectEqual("bounds", []any{status.LogStart, status.HighWatermark}, []any{0, len(t.logs[p].messages)})
		if expect((status.Located == nil) == (q.Locate == nil), "no offset for a start"); q.Locate != nil {
			expectEqual("offset", *status.Located, s.locate(&t.logs[p], *q.Locate))
		}
	}
}

func (s *step) getSubscription(d *sub, got *call.GetSubscriptionResult) {
	s.checkSubscription(&got.Subscription)
	expectEqual("generation, partitions and members",
		[]any{got.Description.Generation, len(got.Partitions), len(got.Description.Members)},
		[]any{d.generation, len(d.partitions), len(d.members)})
	for p := range got.Partitions {
		s.checkPartition(d, p, &got.Partitions[p])
	}
	for _, m := range d.members {
		// A caller sees its own members without their suffix, so two can have one name.
		expect(slices.ContainsFunc(got.Description.Members, func(g call.MemberState) bool {
			return g.ID == s.shownAs(m.id) && s.describes(d, &m, &g)
		}), "the members %+v do not include %+v", got.Description.Members, m)
	}
}

func (s *step) shownAs(id model.MemberID) model.MemberID {
	return model.MemberID(strings.TrimSuffix(string(id), string(suffix(s.caller()))))
}

// ageOf reports whether an age is the time since a moment in the window.
func (s *step) ageOf(age time.Duration, w Window) bool {
	return s.now.From-w.To <= age && age <= s.now.To-w.From
}

func (s *step) describes(d *sub, m *member, got *call.MemberState) bool {
	own, _ := d.leases(m.session)
	switch {
	case got.Static != m.static || len(got.Partitions) != d.share(m.id) || !d.unknown && got.Leased != uint64(own):
		return false
	case d.pullOf(m.id) != nil || s.history.overlapsRequest(s.Call): // which counts before it takes effect
		return true
	}
	return s.ageOf(time.Duration(got.IdleFor), m.heard)
}

func (s *step) checkPartition(d *sub, p int, got *call.SubscriptionPartition) {
	part, end := &d.partitions[p], len(d.partitions[p].messages)
	expectError(got.Err)
	s.observeCursor(d, p, got.Cursor)
	expectEqual("owner, end and lag", []any{got.Owner, got.HighWatermark, got.Lag},
		[]any{s.shownAs(part.owner), end, end - int(got.Cursor)})
	if got.Lag > 0 {
		s.expectAppendTime(got.OldestTime, s.stored(d, p, int(got.Cursor)))
	}
	if d.unknown {
		return
	}
	if part.inexact {
		part.returned, part.inexact = got.Returned, false
	}
	leased := 0
	for _, m := range part.messages {
		if !m.acked && m.holder != 0 {
			leased++
		}
	}
	expectEqual("leased and returned messages", []any{got.Leased, got.Returned}, []any{leased, part.returned})
	if left := got.Obstacle.Delay; got.Lag > 0 && (left > 0 || got.Waits == "") {
		due := part.messages[got.Cursor].notBefore
		expect(s.now.To+left >= due.From && (left == 0 || s.now.From+left <= due.To),
			"the redelivery at %v is reported as %q", due, got.Waits)
	}
}
