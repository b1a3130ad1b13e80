package subscription

import (
	"cmp"
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// causeNames are the values of AttributeCause.
var causeNames = [...]string{"unknown", "nacked", "timed-out", "member-lost", "rejected", "skipped",
	"circuit-breaker"}

// withReason returns the entry for a proposal, and judges its failures. A command that counts attempts is a nack if a
// request waits for it, and an expiry otherwise.
func (m *Machine) withReason(h group.Host, p *proposal) state.Command {
	inner, ok := p.command.(state.FailingCommand)
	if !ok {
		return p.command
	}
	members, isMembers := inner.(*state.MembersCommand)
	if isMembers && len(members.Died) == 0 {
		return inner // no delivery fails
	}
	why, nack := state.Reason{Cause: state.CauseTimedOut}, &call.NackCursors{}
	if isMembers {
		why.Cause = state.CauseMemberLost
	} else if len(p.waits) > 0 {
		nack = p.waits[0].req.(*call.NackCursors)
		why = m.nackReason(h, p.waits[0], nack.Detail)
		if nack.MemberLost {
			why.Cause = state.CauseMemberLost
		}
	}
	st := m.state.Subscription(state.SubscriptionOf(inner))
	if st == nil {
		return &state.ReasonCommand{Inner: inner, Why: why}
	}
	t := m.terms(h, st.ID())
	why.Timed = true
	why.Attempts = t.attempts
	why.Deferred = isDeferral(nack)
	why.ExcusesTripping = st.BreakerV7().Enabled
	switch {
	case nack.Unsent:
		why.Excused = m.scope(st).failingIn(inner) // see sharedDelivery.nack
	case t.breaker && t.statesVerdicts && why.Cause != state.CauseRejected:
		why.Verdicts, p.judged = m.scope(st).judgeFailures(h.Now(), inner, &t)
	}
	return &state.ReasonCommand{Inner: inner, Why: why}
}

// isDeferral reports whether a nack asks for a later delivery without reporting a failure.
func isDeferral(req *call.NackCursors) bool { return req.Delay > call.AtOnce && req.Detail == nil }

// nackReason leaves the text out while the state is half full. Texts stay in the state for as long
// as a dead-letter topic accepts nothing.
func (m *Machine) nackReason(h group.Host, w *wait, detail *call.NackDetail) state.Reason {
	why := state.Reason{Cause: state.CauseNacked, Attempts: m.terms(h, w.id).attempts}
	if detail == nil {
		return why
	}
	if detail.Reject {
		why.Cause = state.CauseRejected
	}
	if why.Attempts > 0 && !m.full(h) && m.weight.bytes <= m.config.StateBytes/2 {
		why.Text = call.NackError(detail.Error)
	}
	return why
}

// describeFailure returns the value of attributeReason.
func describeFailure(f *state.Failure, limit uint32) string {
	var what string
	switch f.Cause() {
	case state.CauseNacked:
		what = "nacked"
	case state.CauseTimedOut:
		what = "ack deadline passed"
	case state.CauseMemberLost:
		what = "member's session expired"
	case state.CauseRejected:
		what = "rejected"
	case state.CauseSkipped:
		return "skipped by " + cmp.Or(f.SkippedBy(), "an operator")
	case state.CauseBreaker:
		return fmt.Sprintf("given up by the circuit breaker after %d failures, to try the next message", f.Failures())
	default:
		return fmt.Sprintf("not acknowledged in %d deliveries; %d are allowed", f.Attempts(), limit)
	}
	return fmt.Sprintf("%s on attempt %d of %d", what, f.Attempts(), limit)
}

// DeadLetterCounts counts the dead letters that failed deliveries have caused. Machine.EachDeadLetterCount has
// all causes.
type DeadLetterCounts [state.CauseRejected + 1]uint64

// Each calls f with the name and count of every cause.
func (c *DeadLetterCounts) Each(f func(cause string, n uint64)) {
	for k, n := range c {
		f(causeNames[k], n)
	}
}

// CountDeadLetters adds the dead letters that this replica has completed as the leader.
func (m *Machine) CountDeadLetters(counts *DeadLetterCounts) {
	for k := range counts {
		counts[k] += m.deadLetters[k]
	}
}

// EachDeadLetterCount calls f with every cause, and the number of such dead letters that this replica has
// completed as the leader.
func (m *Machine) EachDeadLetterCount(f func(cause string, n uint64)) {
	for k, n := range m.deadLetters {
		f(causeNames[k], n)
	}
}
