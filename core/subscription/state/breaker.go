package state

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/breaker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file is the replicated part of the circuit breaker. Apply decides which failures use an attempt, because
// several nacks can be in the log at once. The leader has the clocks, so it opens and closes the breaker.

// BreakerAction is what a BreakerCommand does.
type BreakerAction uint8

// The numbers are stored.
const (
	BreakerDisable BreakerAction = iota
	BreakerEnable
	BreakerOpen
	BreakerClose
)

// BreakerCommand changes the state of a circuit breaker.
type BreakerCommand struct {
	ID     model.SubscriptionID
	Action BreakerAction
	Leased []Place // with BreakerClose in ordered mode, the end of each partition's leases
}

func (*BreakerCommand) Kind() Kind { return KindBreaker }

// Code implements wire.Coder.
func (v *BreakerCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	if wire.Uint(c, &v.Action); v.Action > BreakerClose {
		c.Fail(fmt.Errorf("breaker action %d is unknown to this build", v.Action))
	}
	wire.Slice(c, &v.Leased, codePlace)
}

func (v *BreakerCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{}
	}
	switch v.Action {
	case BreakerDisable:
		sub.breaker = breaker.State{}
		sub.exemptDelivery = 0
		for i := range sub.partitions {
			sub.partitions[i].exemptTo, sub.partitions[i].succeededTo = 0, 0
		}
	case BreakerEnable:
		sub.breaker.Enabled = true
	case BreakerOpen:
		sub.breaker.Trip(s.clock.Aged)
	case BreakerClose:
		if !sub.breaker.Open {
			break
		}
		sub.breaker.Close()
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

// judge returns the reason with which a failure is recorded. exempt says that its delivery predates the breaker's
// last closing. A rejection is the handler's verdict on the message, so it always counts.
func (s *Subscription) judge(at Place, exempt bool, why Reason) Reason {
	part := &s.partitions[at.Partition]
	if why.Cause == CauseRejected || part.IsAcked(at.Offset) {
		return why
	}
	// Until the breaker has decided, thousands of good messages could use all attempts but their last.
	isUndecided := why.ExcusesTripping && s.breaker.Tripping()
	if s.pause.On || exempt || isUndecided {
		why.excused = true
		return why
	}
	if !s.breaker.Enabled {
		return why
	}
	final := part.Attempts(at.Offset)+1 == why.Attempts
	// One crash fails everything that the member held.
	isBystander := why.Cause == CauseMemberLost && !final
	why.excused = !s.breaker.Fail(breaker.Failure{
		Message:      call.PartitionOffset{Partition: at.Partition, Offset: at.Offset},
		Final:        final,
		Inconclusive: isBystander || why.Deferred || at.Offset < part.succeededTo,
	})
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

// succeed tells the breaker of an ack that is about to be applied.
func (s *Subscription) succeed(item AckItem) {
	part := &s.partitions[item.Partition]
	if s.breaker.Enabled && !s.breaker.Open && part.AcksAnything(item) {
		s.breaker.Succeed()
		part.succeededTo = max(part.succeededTo, item.End())
	}
}
