package state

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file has the rules that only entries of earlier releases reach. No leader proposes such entries any more, but
// logs hold them, so the rules never change.

// Before cluster version 3, a failure was not inside a ReasonCommand, and has no cause.

func (v *LapseCommand) apply(s *State) Outcome  { return v.applyWith(s, Reason{}) }
func (v *ReturnCommand) apply(s *State) Outcome { return v.applyWith(s, Reason{}) }
func (v *NackCommand) apply(s *State) Outcome   { return v.applyWith(s, Reason{}) }

// ackAllOrNothing applies an item of an ack from before cluster version 4. It refuses the whole item if that would
// leave too many ranges ahead of the cursor.
func (p *Partition) ackAllOrNothing(item AckItem, limit int) *model.Error {
	before := *p
	if len(p.acked)+len(item.Ahead)+p.leases.Len() > limit { // leases may hold acks
		before.acked, before.failed = slices.Clone(p.acked), slices.Clone(p.failed)
		before.leases = p.leases.Clone()
	}
	p.ack(item)
	if len(p.acked) > limit && len(p.acked) > len(before.acked) {
		*p = before
		return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, HolesRetry,
			"partition %d: %d ranges are acknowledged ahead of cursor %d, and the limit is %d; "+
				"acknowledge earlier messages first",
			item.Partition, len(p.acked), p.cursor, limit)
	}
	return nil
}
