package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/internal/breaker"
)

// This file connects internal/breaker to the coordinator. Apply decides which failures use an attempt, because
// several nacks can be in the log at once. The leader has the clocks, so it opens and closes the breaker.

type breakerAction uint8

// The numbers are stored.
const (
	breakerDisable breakerAction = iota
	breakerEnable
	breakerOpen
	breakerClose
)

// breakerCommand changes the state of a circuit breaker.
type breakerCommand struct {
	id     model.SubscriptionID
	action breakerAction
	leased []place // with breakerClose in ordered mode, the end of each partition's leases
}

func (*breakerCommand) kind() kind { return kindBreaker }

// Code implements wire.Coder.
func (v *breakerCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	if wire.Uint(c, &v.action); v.action > breakerClose {
		c.Fail(fmt.Errorf("breaker action %d is unknown to this build", v.action))
	}
	wire.Slice(c, &v.leased, codePlace)
}

func (v *breakerCommand) apply(s *state) outcome {
	sub := s.subscriptions[v.id]
	if sub == nil {
		return outcome{}
	}
	switch v.action {
	case breakerDisable:
		sub.breaker = breaker.State{}
		sub.exemptDelivery = 0
		for i := range sub.partitions {
			sub.partitions[i].exemptTo, sub.partitions[i].succeededTo = 0, 0
		}
	case breakerEnable:
		sub.breaker.Enabled = true
	case breakerOpen:
		sub.breaker.Trip(s.clock.Aged)
	case breakerClose:
		if !sub.breaker.Open {
			break
		}
		sub.breaker.Close()
		// What is still leased was delivered during the outage or before it.
		sub.exemptDelivery = sub.deliveries
		for _, end := range v.leased {
			if sub.inRange(end.partition) == nil {
				sub.partitions[end.partition].exemptTo = end.offset
			}
		}
		return outcome{changes: changes{id: v.id, resumedAt: s.clock.Aged}}
	}
	return outcome{}
}

// judge returns the reason with which a failure is recorded. exempt says that its delivery predates the breaker's
// last closing. A rejection is the handler's verdict on the message, so it always counts.
func (s *subscription) judge(at place, exempt bool, why reason) reason {
	part := &s.partitions[at.partition]
	if why.cause == causeRejected || part.isAcked(at.offset) {
		return why
	}
	// Until the breaker has decided, thousands of good messages could use all attempts but their last.
	isUndecided := why.excusesTripping && s.breaker.Tripping()
	if s.pause.on || exempt || isUndecided {
		why.excused = true
		return why
	}
	if !s.breaker.Enabled {
		return why
	}
	final := part.attempts(at.offset)+1 == why.attempts
	// One crash fails everything that the member held.
	isBystander := why.cause == causeMemberLost && !final
	why.excused = !s.breaker.Fail(breaker.Failure{
		Message:      call.PartitionOffset{Partition: at.partition, Offset: at.offset},
		Final:        final,
		Inconclusive: isBystander || why.deferred || at.offset < part.succeededTo,
	})
	return why
}

// ExcusedFailures counts the failures that this replica has applied without an attempt, because of a pause or a
// circuit breaker.
func (m *Machine) ExcusedFailures() uint64 { return m.excused }

// acksAnything reports whether an item names a message that is not acked yet.
func (p *partition) acksAnything(item ackItem) bool {
	if item.next > p.cursor {
		return true
	}
	for _, x := range item.ahead {
		if p.acked.free(max(x.from, p.cursor)) < x.to {
			return true
		}
	}
	return false
}

// succeed tells the breaker of an ack that is about to be applied.
func (s *subscription) succeed(item ackItem) {
	part := &s.partitions[item.partition]
	if s.breaker.Enabled && !s.breaker.Open && part.acksAnything(item) {
		s.breaker.Succeed()
		part.succeededTo = max(part.succeededTo, item.end())
	}
}

// controlDue returns the command that a pause or the breaker needs now, or nil.
func (s scope) controlDue(h group.Host) command {
	st, gate := s.st, &s.ls.gate
	t := s.m.terms(h, st.id)
	switch {
	case h.Now() >= s.ls.resumeAt:
		return &pauseCommand{id: st.id, resume: true, until: st.pause.until}
	case !s.ls.known:
		return nil
	case t.breaker && !st.breaker.Enabled:
		return &breakerCommand{id: st.id, action: breakerEnable}
	case !t.breaker && st.breaker.Enabled:
		return &breakerCommand{id: st.id, action: breakerDisable}
	case h.Now() >= gate.TripAt() && s.mustOpen(h):
		return &breakerCommand{id: st.id, action: breakerOpen}
	case gate.MustClose():
		return &breakerCommand{id: st.id, action: breakerClose, leased: s.m.delivery(st).leasedEnds()}
	case !st.pause.on && gate.MayForce(&st.breaker, h.Now()):
		return s.forceDeadLetter(h, &t)
	}
	return nil
}

func (s scope) mustOpen(h group.Host) bool {
	d := s.m.delivery(s.st)
	return s.ls.gate.MustOpen(h.Now(), breaker.Backlog{
		OldestLease: d.oldestLease,
		HasUntried:  func() bool { return d.hasUntried(h) },
		Failed:      s.st.countSearchable(),
	})
}

// countSearchable returns the number of failed messages that the breaker may try at a quick pace.
func (s *subscription) countSearchable() (failed uint64) {
	// In ordered mode, scheduled probes soon reach the one failed message of each partition.
	if !s.shared() {
		return 0
	}
	for i := range s.partitions {
		failed += uint64(len(s.partitions[i].failed))
	}
	return failed
}

// forceDeadLetter gives up on a message that has failed as a scheduled probe twice. No untried message is
// left, and this one keeps those behind it from being tried. It waits until the message has failed as often as the
// subscription allows.
func (s scope) forceDeadLetter(h group.Host, t *terms) command {
	at, f := s.ls.blocking, (*failure)(nil)
	if at != nil {
		f = s.st.partitions[at.partition].failure(at.offset)
	}
	if _, hasTopic := s.m.letterTopic(h, s.st); !hasTopic || f == nil || f.exhausted(t.attempts) {
		return nil
	}
	isLeased := s.m.delivery(s.st).leaseOf(*at).Holder != 0
	if f.failures() < t.attempts || isLeased {
		return nil
	}
	part := s.noted(at.partition)
	return &skipMessageCommand{id: s.st.id, at: *at, cause: causeBreaker, lastError: part.lastError(at.offset),
		fence: part.fence}
}

// syncBreaker updates the leader's memory after entries that may have changed the breaker or ended probes.
func (s scope) syncBreaker(h group.Host) {
	s.ls.gate.Sync(&s.st.breaker, h.Now())
	if !s.st.breaker.Open {
		s.ls.blocking = nil
		return
	}
	s.ls.gate.EndProbes(func(p breaker.Probe) bool {
		at := place{p.Partition, p.Offset}
		if s.m.delivery(s.st).leaseOf(at).Holder != 0 {
			return false
		}
		// A probe that was returned unsent, or whose member left, has not failed.
		f := s.st.partitions[p.Partition].failure(p.Offset)
		if f == nil || f.failures() == p.Failures {
			return true
		}
		// Quick probes reach every key within seconds, so even a short outage would end in dead letters.
		if p.IsQuick {
			return true
		}
		note := s.noted(p.Partition).notes.edit(p.Offset)
		if note.failedProbeOf == s.st.breaker.OpenedAt && s.m.delivery(s.st).blocksOthers(at) {
			s.ls.blocking = &at
		}
		note.failedProbeOf = s.st.breaker.OpenedAt
		return true
	})
}

// blocksOthers implements delivery.
func (d *sharedDelivery) blocksOthers(at place) bool {
	return d.st.partitions[at.partition].leases.HasSuccessor(at.offset)
}

// blocksOthers implements delivery.
func (d *orderedDelivery) blocksOthers(at place) bool {
	mem := d.at(at.partition)
	return max(mem.delivered, mem.logEnd) > at.offset+1
}

// delivered charges new leases to the breaker. With isProbe, the ranges have one message.
func (s scope) delivered(h group.Host, member model.MemberID, ranges []call.Range, messages uint64, isProbe bool) {
	if !isProbe || !s.st.breaker.Open || len(ranges) == 0 {
		s.ls.gate.Delivered(h.Now(), messages)
		return
	}
	r := ranges[0]
	probe := breaker.Probe{
		PartitionOffset: call.PartitionOffset{Partition: r.Partition, Offset: r.From},
		Failures:        s.st.partitions[r.Partition].failure(r.From).failures(),
	}
	if probe.Failures > 0 {
		s.noted(r.Partition).notes.edit(r.From).probedIn = s.ls.gate.Round()
	}
	number := s.ls.gate.ProbeSent(h.Now(), probe, s.st.countSearchable())
	// The new probe may succeed, so an earlier judgment is void.
	s.ls.blocking = nil
	if session := s.ls.sessions[member]; session != nil {
		session.lastProbe = number
	}
}

// probesAcked looks for probes among the items of an ack that was just applied.
func (s scope) probesAcked(a *ack, results []call.AckResult) {
	s.ls.gate.Acked(func(m call.PartitionOffset) bool {
		for i, item := range a.items {
			names := item.partition == m.Partition && (m.Offset < item.next || item.ahead.has(m.Offset))
			if names && results[i].Err == nil {
				return true
			}
		}
		return false
	})
}

// nextQuota returns when the breaker may next let a waiting pull proceed.
func (s scope) nextQuota(now model.Mono) model.Mono {
	at := s.ls.gate.NextAllowance(now, 0)
	if !s.st.breaker.Open {
		return at
	}
	for _, session := range s.ls.sessions { // order: it is a minimum
		at = min(at, s.ls.gate.NextAllowance(now, session.lastProbe))
	}
	return at
}

func (m *Machine) breakerApplied(h group.Host, c *breakerCommand) {
	if st := m.state.subscriptions[c.id]; st != nil {
		if c.action == breakerOpen && st.breaker.Open {
			h.Note(fmt.Sprintf("subscription %s: the circuit breaker is open, because messages fail and none succeeds", st.ref))
		} else if c.action == breakerClose {
			m.lead.subscription(c.id).health.Resumed(h.Now())
			h.Info(fmt.Sprintf("subscription %s: the circuit breaker is closed, because a probe has succeeded", st.ref))
		}
	}
	m.structuralApplied(h, c.id)
}

func (s scope) describeBreaker(h group.Host) call.BreakerStatus {
	b, gate := &s.st.breaker, &s.ls.gate
	if !b.Enabled {
		return call.BreakerStatus{}
	}
	status := call.BreakerStatus{State: call.BreakerClosed, BudgetLeft: b.BudgetLeft()}
	if b.Open {
		status.State = call.BreakerOpen
		status.OpenFor = time.Duration(s.m.age(h) - b.OpenedAt)
		status.ProbeIn = max(0, gate.NextProbe().Sub(h.Now()))
	} else if gate.Recovering(h.Now()) {
		status.State = call.BreakerRecovering
	}
	return status
}
