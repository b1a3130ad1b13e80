package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file says what is known about the members and their handlers.

// handlerCall is a call that may be running. Unless it is Reported, its message may only be waiting in a buffer.
type handlerCall struct {
	call.Handlers
	member model.MemberID
}

// findCalls indexes the members, and the oldest call that they report in each partition.
func (s *subject) findCalls() {
	s.members = make(map[model.MemberID]*call.MemberState, len(s.Description.Members))
	s.reported = map[model.Partition]handlerCall{}
	for i := range s.Description.Members {
		m := &s.Description.Members[i]
		s.members[m.ID] = m
		if h := m.Health.Handlers; h.Messages > 0 && h.For >= s.reported[h.First.Partition].For {
			s.reported[h.First.Partition] = handlerCall{h, m.ID}
		}
	}
}

// member returns nil for one that has left, and for a consumer without a session.
func (s *subject) member(id model.MemberID) *call.MemberState { return s.members[id] }

// explainsItsLeases reports whether a member's reports show that its other messages only wait for their turn.
func (s *subject) explainsItsLeases(m *call.MemberState) bool {
	if m == nil || !m.Health.Handlers.Reported {
		return false
	}
	return m.Health.Handlers.Messages > 0 || m.Health.UnfinishedFor < s.stuckAfter
}

// oldestCall returns the zero value if a partition has none.
func (s *subject) oldestCall(p *call.SubscriptionPartition) handlerCall {
	reported, first := s.reported[p.Partition], &p.Health.Running
	if !first.Present || first.For <= reported.For || s.explainsItsLeases(s.member(first.Member)) {
		return reported
	}
	// A push worker keeps no buffer: it posts a message at once, or gives it back.
	return handlerCall{member: first.Member, Handlers: call.Handlers{Reported: s.isPush(), Messages: 1, For: first.For,
		First: call.PartitionOffset{Partition: p.Partition, Offset: first.Offset}}}
}

func (s *subject) hung(p *call.SubscriptionPartition, count int) *Diagnosis {
	c := s.oldestCall(p)
	if !c.Reported {
		return s.holding(s.member(c.member), c.For)
	}
	return s.hungCall(c, count)
}

func (s *subject) hungCall(c handlerCall, count int) *Diagnosis {
	d := &Diagnosis{Cause: Hung, Message: &c.First, MessageIsCause: c.Messages == 1, Member: c.member, Duration: c.For}
	d.Summary = fmt.Sprintf("The handler of %s%s does not end: running for %s%s.", describeCall(c), others(count),
		formatDuration(c.For), on(c.member))
	remedy := "Restart that consumer"
	if s.isPush() {
		remedy = "Check the push endpoint"
	}
	d.Advice = fmt.Sprintf("%s, or raise --stuck-after if jobs can take more than %s.", remedy,
		formatDuration(s.stuckAfter))
	// If what the handlers depend on hangs, each message would hang in turn.
	if othersSucceed := s.nothingAdvancedFor < c.For/2; !othersSucceed {
		d.Summary += " No other message succeeds either."
	} else if d.MessageIsCause && count == 1 {
		d.Advice += " If the message is at fault, " + s.skipHint(c.First) + "."
	}
	return d
}

func describeCall(c handlerCall) string {
	at := fmt.Sprintf("offset %d in partition %d", c.First.Offset, c.First.Partition)
	if c.Messages > 1 {
		return fmt.Sprintf("a batch of %d messages with %s", c.Messages, at)
	}
	return at
}

// holding describes a consumer that does not say what its handlers do, so it names no message. m may be nil.
func (s *subject) holding(m *call.MemberState, heldFor time.Duration) *Diagnosis {
	d := &Diagnosis{Cause: Hung, Duration: heldFor}
	d.Advice = "Read the consumer's log: a handler may hang, or its acks may not arrive. " +
		"Raise --stuck-after if jobs can take more than " + formatDuration(s.stuckAfter) + "."
	if m == nil {
		d.Summary = "A consumer has held a message for " + formatDuration(heldFor) + " without finishing it."
		return d
	}
	d.Member = m.ID
	holds := fmt.Sprintf("Member %s holds %s", m.ID, formatMessages(m.Leased))
	if unfinishedFor := m.Health.UnfinishedFor; unfinishedFor >= s.noticeAfter() {
		d.Summary = holds + " and has finished none for " + formatDuration(unfinishedFor) + "."
	} else {
		d.Summary = holds + ", and has not finished one of them for " + formatDuration(heldFor) + "."
	}
	return d
}

// running remarks on a handler that is only taking long.
func (s *subject) running() *Diagnosis {
	p, count := s.worst(s.noticeAfter(), s.heldFor)
	if count == 0 {
		return nil
	}
	c := s.oldestCall(p)
	if !c.Reported {
		d := s.holding(s.member(c.member), c.For)
		d.Cause, d.Advice = Running, ""
		return d
	}
	return &Diagnosis{Cause: Running, Message: &c.First, Member: c.member, Duration: c.For,
		Summary: fmt.Sprintf("The handler of %s has been running for %s%s.", describeCall(c), formatDuration(c.For),
			on(c.member))}
}

// OfMembers returns an alarm for each member whose own outcomes are bad. The subscription then has an alarm too.
func OfMembers(r *call.GetSubscriptionResult) map[model.MemberID]*Diagnosis {
	s := newSubject(r)
	whole := s.diagnose()
	if !whole.Alarm || s.health.Pause.Paused {
		return nil
	}
	found := map[model.MemberID]*Diagnosis{}
	byPartition := OfPartitions(r)
	for i := range r.Partitions {
		if d := byPartition[r.Partitions[i].Partition]; d != nil && s.member(d.Member) != nil {
			found[d.Member] = d
		}
	}
	isAllStopped := s.nothingSucceeds() || (len(byPartition) > 0 && s.nothingAdvancedFor >= s.alarmAfter())
	for i := range r.Description.Members {
		m := &r.Description.Members[i]
		d := cmp.Or(s.memberFailing(m), s.memberStopped(m), found[m.ID])
		if d == nil && isAllStopped && s.concerns(&whole, m) {
			d = &whole
		}
		if d != nil {
			d.Alarm = true
			found[m.ID] = d
		}
	}
	if s.member(whole.Member) != nil {
		found[whole.Member] = &whole
	}
	return found
}

// concerns reports whether a member has a part in a subscription in which nothing succeeds. It may only have no work.
func (s *subject) concerns(whole *Diagnosis, m *call.MemberState) bool {
	blamesAllConsumers := whole.Member == "" && (whole.Cause == Delayed || whole.Cause == NoConsumer)
	return m.Health.Outcomes.All.Failed > 0 || (s.isShared() && blamesAllConsumers)
}

func (s *subject) memberStopped(m *call.MemberState) *Diagnosis {
	switch h := m.Health.Handlers; {
	case h.Messages > 0 && h.For >= s.stuckAfter:
		return s.hungCall(handlerCall{h, m.ID}, 1)
	case !s.explainsItsLeases(m) && m.Health.UnfinishedFor >= s.stuckAfter:
		return s.holding(m, m.Health.UnfinishedFor)
	}
	return nil
}

// StalledFor returns how long a member with this diagnosis has neither finished nor asked for a message, or 0.
func (d *Diagnosis) StalledFor() time.Duration {
	if d.Cause != Hung && d.Cause != NoConsumer {
		return 0
	}
	return d.Duration
}

// IsSpare reports whether a member has nothing to do because the topic has too few partitions.
func IsSpare(r *call.GetSubscriptionResult, m *call.MemberState) bool {
	isOrdered := r.Subscription.Settings.Mode != model.ModeShared
	return isOrdered && len(m.Partitions) == 0 && len(r.Description.Members) > len(r.Partitions)
}
