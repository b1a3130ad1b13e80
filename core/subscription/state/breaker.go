package state

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file is the replicated part of the circuit breaker: the subscription's count of unproven dead letters. The
// leader states in each entry which failures are proven. Apply enforces the budget, because several nacks can be in
// the log at once.

// Breaker counts the unproven dead letters since the last success.
type Breaker struct {
	Unproven uint32
	OpenedAt model.Wall // when they reached the budget, by the age clock
}

func (b *Breaker) code(c *wire.Codec) {
	wire.Uint(c, &b.Unproven)
	wire.Int(c, &b.OpenedAt)
}

// Verdicts say which of an entry's failures use an attempt. The zero value counts them all.
type Verdicts struct {
	// Budget is the number of unproven dead letters from which only proven failures count; 0: there is no breaker.
	Budget uint32
	// Proven failures always use an attempt, and Excused ones never do. Both ascend by ComparePlaces.
	Proven, Excused []Place
}

// ComparePlaces orders places by partition, and then by offset.
func ComparePlaces(a, b Place) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

func hasPlace(ascending []Place, at Place) bool {
	_, found := slices.BinarySearchFunc(ascending, at, ComparePlaces)
	return found
}

func codePlaces(c *wire.Codec, places *[]Place) { wire.Slice(c, places, codePlace) }

// ResetBreakerCommand follows a success, and refills the breaker's budget. If that closes the breaker, the messages
// that are left get their attempts back: the outage has used nearly all, and a recovery is seldom clean.
type ResetBreakerCommand struct {
	ID       model.SubscriptionID
	Attempts uint32 // the limit; 0: no message gets them back
}

// Kind implements Command.
func (*ResetBreakerCommand) Kind() Kind { return KindResetBreaker }

// Code implements wire.Coder.
func (v *ResetBreakerCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Attempts)
}

func (v *ResetBreakerCommand) apply(s *State) (out Outcome) {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return out
	}
	if sub.count.OpenedAt != 0 {
		out.Changes = Changes{ID: v.ID, ResumedAt: s.clock.Aged}
		for p := range sub.partitions {
			sub.partitions[p].excuseAttempts(v.Attempts)
		}
	}
	sub.count = Breaker{}
	return out
}

// excuseAttempts leaves alone the messages that are about to become dead letters.
func (p *Partition) excuseAttempts(limit uint32) {
	for i := range p.failed {
		if f := &p.failed[i]; f.attempts < limit && f.cause < CauseRejected {
			f.excused = f.Failures()
			f.attempts = 0
		}
	}
}

// judge returns the reason with which a failure is recorded. isExempt is for judgeV7.
func (s *Subscription) judge(at Place, isExempt bool, why Reason) Reason {
	part := &s.partitions[at.Partition]
	isLast := part.Attempts(at.Offset)+1 == why.Attempts
	switch {
	case why.Cause == CauseRejected, part.IsAcked(at.Offset):
		// A rejection is the handler's verdict on the message, so it always counts.
	case s.pause.On, isExempt, hasPlace(why.Excused, at):
		why.excused = true
	case s.breaker.Enabled:
		why.excused = !s.judgeV7(at, isLast, &why)
	case why.Budget == 0, hasPlace(why.Proven, at):
	case s.count.Unproven >= why.Budget:
		why.excused = true
	case isLast:
		s.count.Unproven++
		if s.count.Unproven == why.Budget {
			s.count.OpenedAt = why.at
		}
	}
	return why
}

// AcksAnything reports whether an item names a message that is not acked yet.
func (p *Partition) AcksAnything(item AckItem) bool {
	if item.Next > p.cursor {
		return true
	}
	for _, x := range item.Ahead {
		if p.acked.Free(max(x.From, p.cursor)) < x.To {
			return true
		}
	}
	return false
}
