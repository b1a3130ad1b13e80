package state

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Discards is a subscription's replicated record of the messages that it has dropped.
type Discards struct {
	Count  uint64
	LastAt model.Wall // by the age clock
	Last   Place
}

func (d *Discards) code(c *wire.Codec) {
	wire.Uint(c, &d.Count)
	wire.Int(c, &d.LastAt)
	codePlace(c, &d.Last)
}

// DiscardCommand acks those of its messages that are still exhausted. A seek may have reset their attempts.
type DiscardCommand struct {
	ID       model.SubscriptionID
	Attempts uint32 // the limit
	Messages []Place
}

func (*DiscardCommand) Kind() Kind { return KindDiscard }

// Code implements wire.Coder.
func (v *DiscardCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Attempts)
	wire.Slice(c, &v.Messages, codePlace)
}

func (v *DiscardCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{}
	}
	var dropped ByPartition
	for _, at := range v.Messages {
		if sub.InRange(at.Partition) != nil || !sub.partitions[at.Partition].IsDiscardable(at.Offset, v.Attempts) {
			continue
		}
		dropped.Add(at.Partition, at.Offset)
		sub.discards = Discards{Count: sub.discards.Count + 1, LastAt: s.clock.Aged, Last: at}
	}
	for p, offsets := range dropped { // order: partitions are independent
		part := &sub.partitions[p]
		part.acked.AddAll(offsets, part.cursor)
		part.settle()
	}
	return Outcome{}
}

// IsDiscardable is false for a message whose dead letter is being written, from before its topic was unset,
// and for one that a consumer holds, from before the limit was lowered.
func (p *Partition) IsDiscardable(o model.Offset, attempts uint32) bool {
	return !p.isBeingDeadLettered(o) && !p.leases.IsLeased(o) && p.Failure(o).Exhausted(attempts)
}
