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

// withReason returns the entry for a command. A command that counts attempts is a nack if a
// request waits for it, and an expiry otherwise.
func (m *Machine) withReason(h group.Host, c state.Command, waits []*wait) state.Command {
	inner, ok := c.(state.FailingCommand)
	if !ok {
		return c
	}
	members, isMembers := c.(*state.MembersCommand)
	if isMembers && len(members.Died) == 0 {
		return c // no delivery fails
	}
	why := state.Reason{Cause: state.CauseTimedOut}
	if isMembers {
		why.Cause = state.CauseMemberLost
	} else if len(waits) > 0 {
		req := waits[0].req.(*call.NackCursors)
		why = m.nackReason(h, waits[0], req.Detail)
		if req.MemberLost {
			why.Cause = state.CauseMemberLost
		}
	}
	if st := m.state.Subscription(state.SubscriptionOf(inner)); st != nil {
		why.Timed = true
		why.Attempts = m.terms(h, st.ID()).attempts
		why.Deferred = len(waits) > 0 && isDeferral(waits[0].req.(*call.NackCursors))
		why.ExcusesTripping = st.Breaker().Enabled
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
