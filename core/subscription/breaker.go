package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/breaker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// ExcusedFailures counts the failures that this replica has applied without an attempt, because of a pause or a
// circuit breaker.
func (m *Machine) ExcusedFailures() uint64 { return m.excused }

// controlDue returns the command that a pause or the breaker needs now, or nil.
func (s scope) controlDue(h group.Host) state.Command {
	st, gate := s.st, &s.ls.gate
	t := s.m.terms(h, st.ID())
	switch {
	case h.Now() >= s.ls.resumeAt:
		return &state.PauseCommand{ID: st.ID(), Resume: true, Until: st.Pause().Until}
	case !s.ls.known:
		return nil
	case t.breaker && !st.Breaker().Enabled:
		return &state.BreakerCommand{ID: st.ID(), Action: state.BreakerEnable}
	case !t.breaker && st.Breaker().Enabled:
		return &state.BreakerCommand{ID: st.ID(), Action: state.BreakerDisable}
	case h.Now() >= gate.TripAt() && s.mustOpen(h):
		return &state.BreakerCommand{ID: st.ID(), Action: state.BreakerOpen}
	case gate.MustClose():
		return &state.BreakerCommand{ID: st.ID(), Action: state.BreakerClose, Leased: s.m.delivery(st).leasedEnds()}
	case !st.Pause().On && gate.MayForce(st.Breaker(), h.Now()):
		return s.forceDeadLetter(h, &t)
	}
	return nil
}

func (s scope) mustOpen(h group.Host) bool {
	d := s.m.delivery(s.st)
	return s.ls.gate.MustOpen(h.Now(), breaker.Backlog{
		OldestLease: d.oldestLease,
		HasUntried:  func() bool { return d.hasUntried(h) },
		Failed:      countSearchable(s.st),
	})
}

// countSearchable returns the number of failed messages that the breaker may try at a quick pace.
func countSearchable(s *state.Subscription) (failed uint64) {
	// In ordered mode, scheduled probes soon reach the one failed message of each partition.
	if !s.Shared() {
		return 0
	}
	for i := range s.Partitions() {
		failed += uint64(len(s.Partitions()[i].Failed()))
	}
	return failed
}

// forceDeadLetter gives up on a message that has failed as a scheduled probe twice. No untried message is
// left, and this one keeps those behind it from being tried. It waits until the message has failed as often as the
// subscription allows.
func (s scope) forceDeadLetter(h group.Host, t *terms) state.Command {
	at, f := s.ls.blocking, (*state.Failure)(nil)
	if at != nil {
		f = s.st.Partition(at.Partition).Failure(at.Offset)
	}
	if _, hasTopic := s.m.letterTopic(h, s.st); !hasTopic || f == nil || f.Exhausted(t.attempts) {
		return nil
	}
	isLeased := s.m.delivery(s.st).leaseOf(*at).Holder != 0
	if f.Failures() < t.attempts || isLeased {
		return nil
	}
	part := s.noted(at.Partition)
	return &state.SkipMessageCommand{ID: s.st.ID(), At: *at, Cause: state.CauseBreaker,
		LastError: part.lastError(at.Offset), Fence: part.Fence()}
}

// syncBreaker updates the leader's memory after entries that may have changed the breaker or ended probes.
func (s scope) syncBreaker(h group.Host) {
	s.ls.gate.Sync(s.st.Breaker(), h.Now())
	if !s.st.Breaker().Open {
		s.ls.blocking = nil
		return
	}
	s.ls.gate.EndProbes(func(p breaker.Probe) bool {
		at := state.Place{Partition: p.Partition, Offset: p.Offset}
		if s.m.delivery(s.st).leaseOf(at).Holder != 0 {
			return false
		}
		// A probe that was returned unsent, or whose member left, has not failed.
		f := s.st.Partition(p.Partition).Failure(p.Offset)
		if f == nil || f.Failures() == p.Failures {
			return true
		}
		// Quick probes reach every key within seconds, so even a short outage would end in dead letters.
		if p.IsQuick {
			return true
		}
		note := s.noted(p.Partition).notes.edit(p.Offset)
		if note.failedProbeOf == s.st.Breaker().OpenedAt && s.m.delivery(s.st).blocksOthers(at) {
			s.ls.blocking = &at
		}
		note.failedProbeOf = s.st.Breaker().OpenedAt
		return true
	})
}

// blocksOthers implements delivery.
func (d *sharedDelivery) blocksOthers(at state.Place) bool {
	return d.st.Partition(at.Partition).Leases().HasSuccessor(at.Offset)
}

// blocksOthers implements delivery.
func (d *orderedDelivery) blocksOthers(at state.Place) bool {
	mem := d.at(at.Partition)
	return max(mem.delivered, mem.logEnd) > at.Offset+1
}

// delivered charges new leases to the breaker. With isProbe, the ranges have one message.
func (s scope) delivered(h group.Host, member model.MemberID, ranges []call.Range, messages uint64, isProbe bool) {
	if !isProbe || !s.st.Breaker().Open || len(ranges) == 0 {
		s.ls.gate.Delivered(h.Now(), messages)
		return
	}
	r := ranges[0]
	probe := breaker.Probe{
		PartitionOffset: call.PartitionOffset{Partition: r.Partition, Offset: r.From},
		Failures:        s.st.Partition(r.Partition).Failure(r.From).Failures(),
	}
	if probe.Failures > 0 {
		s.noted(r.Partition).notes.edit(r.From).probedIn = s.ls.gate.Round()
	}
	number := s.ls.gate.ProbeSent(h.Now(), probe, countSearchable(s.st))
	// The new probe may succeed, so an earlier judgment is void.
	s.ls.blocking = nil
	if session := s.ls.sessions[member]; session != nil {
		session.lastProbe = number
	}
}

// probesAcked looks for probes among the items of an ack that was just applied.
func (s scope) probesAcked(a *state.Ack, results []call.AckResult) {
	s.ls.gate.Acked(func(m call.PartitionOffset) bool {
		for i, item := range a.Items {
			names := item.Partition == m.Partition && (m.Offset < item.Next || item.Ahead.Has(m.Offset))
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
	if !s.st.Breaker().Open {
		return at
	}
	for _, session := range s.ls.sessions { // order: it is a minimum
		at = min(at, s.ls.gate.NextAllowance(now, session.lastProbe))
	}
	return at
}

func (m *Machine) breakerApplied(h group.Host, c *state.BreakerCommand) {
	if st := m.state.Subscription(c.ID); st != nil {
		if c.Action == state.BreakerOpen && st.Breaker().Open {
			h.Note(fmt.Sprintf("subscription %s: the circuit breaker is open, because messages fail and none succeeds",
				st.Ref()))
		} else if c.Action == state.BreakerClose {
			m.lead.subscription(c.ID).health.resumed(h.Now())
			h.Info(fmt.Sprintf("subscription %s: the circuit breaker is closed, because a probe has succeeded", st.Ref()))
		}
	}
	m.structuralApplied(h, c.ID)
}

func (s scope) describeBreaker(h group.Host) call.BreakerStatus {
	b, gate := s.st.Breaker(), &s.ls.gate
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
