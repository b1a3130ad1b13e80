package subscription

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// cause says how a delivery failed. The numbers are stored.
type cause uint8

const (
	causeUnknown cause = iota // before cluster version 3
	causeNacked
	causeTimedOut
	causeMemberLost
	causeRejected

	// From cluster version 6 on, a message can be dead-lettered without a failure.
	causeSkipped // by an operator
	causeBreaker // so that an open circuit breaker can try the next one
)

// causeNames are the values of AttributeCause.
var causeNames = [...]string{"unknown", "nacked", "timed-out", "member-lost", "rejected", "skipped",
	"circuit-breaker"}

func (k *cause) code(c *wire.Codec) {
	if wire.Uint(c, k); c.Decoding && *k > causeBreaker {
		c.Fail(fmt.Errorf("failure cause %d is unknown to this build", *k))
	}
}

// reason is what an entry records of the deliveries that it ends.
type reason struct {
	cause cause
	text  string // the consumer's error
	// attempts is the subscription's limit. Only messages that reach it keep the text.
	attempts uint32
	timed    bool // the failure's time is recorded
	deferred bool // see failure
	// excusesTripping excuses the failures while the breaker is tripping. It is set from cluster version 7 on.
	excusesTripping bool

	// Apply sets these.
	at      model.Wall // by the age clock; 0 unless it is timed
	excused bool       // the failure uses no attempt; see judge
}

// failingCommand is a command that can count attempts. Its apply passes the zero reason.
type failingCommand interface {
	command
	applyWith(s *state, why reason) outcome
}

// reasonCommand applies another command and records why its deliveries failed.
type reasonCommand struct {
	inner failingCommand
	why   reason
}

func (*reasonCommand) kind() kind { return kindReason }

func (v *reasonCommand) apply(s *state) outcome {
	why := v.why
	if why.timed {
		why.at = s.clock.Aged
	}
	return v.inner.applyWith(s, why)
}

func (v *membersCommand) apply(s *state) outcome { return v.applyWith(s, reason{}) }
func (v *lapseCommand) apply(s *state) outcome   { return v.applyWith(s, reason{}) }
func (v *returnCommand) apply(s *state) outcome  { return v.applyWith(s, reason{}) }
func (v *nackCommand) apply(s *state) outcome    { return v.applyWith(s, reason{}) }

// Code implements wire.Coder.
func (v *reasonCommand) Code(c *wire.Codec) {
	var k kind
	if !c.Decoding {
		k = v.inner.kind()
	}
	if wire.Uint(c, &k); c.Decoding {
		if v.inner, _ = newCommand(k).(failingCommand); v.inner == nil {
			c.Fail(fmt.Errorf("coordinator command %d cannot have a reason", k))
			return
		}
	}
	v.inner.Code(c)
	v.why.cause.code(c)
	wire.String(c, &v.why.text)
	wire.Uint(c, &v.why.attempts)
}

// withReason returns the entry for a command. A command that counts attempts is a nack if a
// request waits for it, and an expiry otherwise.
func (m *Machine) withReason(h group.Host, c command, waits []*wait) command {
	inner, ok := c.(failingCommand)
	if !ok {
		return c
	}
	members, isMembers := c.(*membersCommand)
	if isMembers && len(members.died) == 0 {
		return c // no delivery fails
	}
	why := reason{cause: causeTimedOut}
	if isMembers {
		why.cause = causeMemberLost
	} else if len(waits) > 0 {
		req := waits[0].req.(*call.NackCursors)
		why = m.nackReason(h, waits[0], req.Detail)
		if req.MemberLost {
			why.cause = causeMemberLost
		}
	}
	if st := m.state.subscriptions[subscriptionOf(inner)]; st != nil {
		why.timed = true
		why.attempts = m.terms(h, st.id).attempts
		why.deferred = len(waits) > 0 && isDeferral(waits[0].req.(*call.NackCursors))
		why.excusesTripping = st.breaker.Enabled
	}
	return &reasonCommand{inner, why}
}

func subscriptionOf(c failingCommand) model.SubscriptionID {
	switch c := c.(type) {
	case *membersCommand:
		return c.id
	case *lapseCommand:
		return c.id
	case *returnCommand:
		return c.id
	case *nackCommand:
		return subscriptionOf(c.nack)
	}
	return 0
}

// isDeferral reports whether a nack asks for a later delivery without reporting a failure.
func isDeferral(req *call.NackCursors) bool { return req.Delay > call.AtOnce && req.Detail == nil }

// nackReason leaves the text out while the state is half full. Texts stay in the state for as long
// as a dead-letter topic accepts nothing.
func (m *Machine) nackReason(h group.Host, w *wait, detail *call.NackDetail) reason {
	why := reason{cause: causeNacked, attempts: m.terms(h, w.id).attempts}
	if detail == nil {
		return why
	}
	if detail.Reject {
		why.cause = causeRejected
	}
	if why.attempts > 0 && !m.full(h) && m.weight.bytes <= m.config.StateBytes/2 {
		why.text = call.NackError(detail.Error)
	}
	return why
}

// record notes the reason of the attempt that was just counted.
func (f *failure) record(why reason) {
	if f.cause, f.text = why.cause, ""; f.exhausted(why.attempts) {
		f.text = why.text
	}
	f.skippedBy = ""
	f.deferred = why.deferred
	if why.deferred {
		f.since = 0
	} else if f.since == 0 {
		f.since = why.at
	}
}

// exhausted reports whether a message must be dead-lettered under an attempt limit; 0: there is
// no dead-letter topic. f may be nil.
func (f *failure) exhausted(limit uint32) bool {
	return f != nil && limit > 0 && (f.attempts >= limit || f.cause >= causeRejected)
}

// describe returns the value of AttributeReason.
func (f *failure) describe(limit uint32) string {
	var what string
	switch f.cause {
	case causeNacked:
		what = "nacked"
	case causeTimedOut:
		what = "ack deadline passed"
	case causeMemberLost:
		what = "member's session expired"
	case causeRejected:
		what = "rejected"
	case causeSkipped:
		return "skipped by " + cmp.Or(f.skippedBy, "an operator")
	case causeBreaker:
		return fmt.Sprintf("given up by the circuit breaker after %d failures, to try the next message", f.failures())
	default:
		return fmt.Sprintf("not acknowledged in %d deliveries; %d are allowed", f.attempts, limit)
	}
	return fmt.Sprintf("%s on attempt %d of %d", what, f.attempts, limit)
}

// hasCauses reports whether a snapshot of the subscription needs cluster version 3.
func (s *subscription) hasCauses() bool {
	return slices.ContainsFunc(s.partitions, func(p partition) bool {
		return slices.ContainsFunc(p.failed, func(f failure) bool { return f.cause != causeUnknown })
	})
}

// codeCauses codes the fields that follow a subscription's timers in snapshot format 10. One nack
// can give many messages the same text, so each text appears once and is then named by its number.
func (s *subscription) codeCauses(c *wire.Codec) {
	texts, numbers := []string{""}, map[string]uint32{"": 0}
	for p := range s.partitions {
		for i := range s.partitions[p].failed {
			f := &s.partitions[p].failed[i]
			f.cause.code(c)
			n, known := numbers[f.text]
			if !known {
				n = uint32(len(texts))
			}
			if wire.Uint(c, &n); int(n) > len(texts) {
				c.Fail(fmt.Errorf("error text %d follows %d", n, len(texts)-1))
				return
			} else if int(n) == len(texts) {
				wire.String(c, &f.text)
				texts, numbers[f.text] = append(texts, f.text), n
			}
			f.text = texts[n]
		}
	}
}

// DeadLetterCounts counts the dead letters that failed deliveries have caused. Machine.EachDeadLetterCount has
// all causes.
type DeadLetterCounts [causeRejected + 1]uint64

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
