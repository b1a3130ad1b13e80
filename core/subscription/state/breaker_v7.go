package state

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the circuit breaker of cluster versions 6 and 7, in which Apply alone judges each failure. Logs hold
// its entries, and a cluster uses it until it is finalized at version 8. Its rules never change.

const (
	// streakV7 is how many different messages must fail without a success before the breaker trips.
	streakV7 = 5
	// budgetV7 is how many messages may be dead-lettered without a success.
	budgetV7 = 10
)

// BreakerV7 is the state of that breaker. The zero value is one that is turned off.
type BreakerV7 struct {
	Enabled  bool
	Open     bool
	OpenedAt model.Wall // by the age clock

	streak  []Place // the different messages that have failed since the last success, up to streakV7
	spent   uint32  // of the budget
	forced  uint32  // the part of spent that the open breaker has dead-lettered
	refused bool    // a last attempt was not counted, because the budget is spent
}

// Tripping reports whether a breaker that is not open excuses failures until the next success.
func (b *BreakerV7) Tripping() bool { return !b.Open && (len(b.streak) >= streakV7 || b.refused) }

// BudgetLeft returns how many more messages may be dead-lettered before a success.
func (b *BreakerV7) BudgetLeft() uint32 { return budgetV7 - b.spent }

// force spends the budget on a message that blocks all others. It reports false if the breaker may not.
func (b *BreakerV7) force() bool {
	if !b.Open || b.spent >= budgetV7 {
		return false
	}
	b.spent++
	b.forced++
	return true
}

func (b *BreakerV7) code(c *wire.Codec) {
	c.Bool(&b.Enabled)
	if !b.Enabled {
		return
	}
	c.Bool(&b.Open)
	wire.Int(c, &b.OpenedAt)
	codePlaces(c, &b.streak)
	wire.Uint(c, &b.spent)
	wire.Uint(c, &b.forced)
	c.Bool(&b.refused)
	if b.spent > budgetV7 || b.forced > b.spent || len(b.streak) > streakV7 {
		c.Fail(fmt.Errorf("a circuit breaker has %d failed messages and %d dead letters, %d of them forced",
			len(b.streak), b.spent, b.forced))
	}
}

// judgeV7 records a failure, and reports whether it uses an attempt.
func (s *Subscription) judgeV7(at Place, isLast bool, why *Reason) (usesAttempt bool) {
	b := &s.breaker
	if b.Open || (why.ExcusesTripping && b.Tripping()) {
		return false
	}
	// One crash fails everything that the member held.
	isBystander := why.Cause == CauseMemberLost && !isLast
	mayBeOutage := !isBystander && !why.Deferred && at.Offset >= s.partitions[at.Partition].succeededTo
	if mayBeOutage && len(b.streak) < streakV7 && !slices.Contains(b.streak, at) {
		b.streak = append(b.streak, at)
	}
	switch {
	case !isLast:
		return true
	case mayBeOutage && len(b.streak) >= streakV7:
		return false
	case b.spent >= budgetV7:
		b.refused = true
		return false
	}
	b.spent++
	return true
}

// succeedV7 takes an ack that is about to be applied.
func (s *Subscription) succeedV7(item AckItem) {
	part := &s.partitions[item.Partition]
	if s.breaker.Enabled && !s.breaker.Open && part.AcksAnything(item) {
		s.breaker = BreakerV7{Enabled: true}
		part.succeededTo = max(part.succeededTo, item.End())
	}
}

// BreakerAction is what a BreakerCommand does.
type BreakerAction uint8

// The numbers are stored.
const (
	BreakerDisable BreakerAction = iota
	BreakerEnable
	BreakerOpen
	BreakerClose
)

// BreakerCommand changes a BreakerV7.
type BreakerCommand struct {
	ID     model.SubscriptionID
	Action BreakerAction
	Leased []Place // with BreakerClose in ordered mode, the end of each partition's leases
}

// Kind implements Command.
func (*BreakerCommand) Kind() Kind { return KindBreaker }

// Code implements wire.Coder.
func (v *BreakerCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Action)
	if v.Action > BreakerClose {
		c.Fail(fmt.Errorf("breaker action %d is unknown to this build", v.Action))
	}
	codePlaces(c, &v.Leased)
}

func (v *BreakerCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{}
	}
	b := &sub.breaker
	switch v.Action {
	case BreakerDisable:
		*b = BreakerV7{}
		sub.exemptDelivery = 0
		for i := range sub.partitions {
			sub.partitions[i].exemptTo, sub.partitions[i].succeededTo = 0, 0
		}
	case BreakerEnable:
		b.Enabled = true
	case BreakerOpen:
		if b.Tripping() {
			b.Open = true
			b.OpenedAt = s.clock.Aged
		}
	case BreakerClose:
		if !b.Open {
			break
		}
		*b = BreakerV7{Enabled: b.Enabled}
		// What is still leased was delivered during the outage or before it.
		sub.exemptDelivery = sub.deliveries
		for _, end := range v.Leased {
			if sub.InRange(end.Partition) == nil {
				sub.partitions[end.Partition].exemptTo = end.Offset
			}
		}
		return Outcome{Changes: Changes{ID: v.ID, ResumedAt: s.clock.Aged}}
	}
	return Outcome{}
}
