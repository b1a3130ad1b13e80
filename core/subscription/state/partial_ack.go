package state

import (
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// ackWhatFits applies as much of an item as the limit of acked ranges allows, and returns THROTTLED if a
// message remains unacknowledged. The message at the cursor is always accepted, so a consumer that
// repeats its acks makes progress however it groups them.
func (p *Partition) ackWhatFits(item AckItem, limit int, keyed bool) *model.Error {
	refused := false
	if len(p.acked)+len(item.Ahead) > limit {
		item.Ahead, refused = p.selectFitting(item, limit, keyed)
	}
	// The limit is not checked again. Held acks that this one releases may exceed it, but each
	// replaces a lease, and refusing them would refuse the message at the cursor too.
	p.ack(item)
	if !refused {
		return nil
	}
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, HolesRetry,
		"partition %d: some offsets were not acknowledged, because the limit of %d ranges ahead of cursor %d is reached; "+
			"acknowledge earlier messages and retry", item.Partition, limit, p.cursor)
}

// selectFitting returns the part of item.ahead that may be applied, and whether anything was left out.
// Lower offsets get the free ranges first.
func (p *Partition) selectFitting(item AckItem, limit int, keyed bool) (fitting Intervals, refused bool) {
	cursor := p.acked.Free(max(p.cursor, item.Next))
	ahead := p.acked[p.acked.At(cursor):]
	// A partition can be above a limit that was lowered. It may stay there, but not grow.
	room := max(limit, len(p.acked)) - len(ahead)

	growth := 0
	for _, x := range item.Ahead {
		growth += rangesAdded(ahead, cursor, x)
	}
	if growth <= room {
		return item.Ahead, false
	}

	// A refused message is delivered again, so the later messages of its key must stay open to follow it.
	refusedKeys := map[uint32]bool{}
	for _, x := range item.Ahead {
		accepted := x
		if keyed {
			accepted.To = p.firstOfKeys(x, refusedKeys)
		}
		added := rangesAdded(ahead, cursor, accepted)
		if added > room {
			accepted.To = accepted.From
		} else {
			room -= added
		}
		fitting.Add(accepted)
		if accepted.To == x.To {
			continue
		}
		refused = true
		if keyed {
			p.AddKeys(Interval{accepted.To, x.To}, refusedKeys)
		}
	}
	return fitting, refused
}

// rangesAdded returns by how much acking x changes the number of ranges ahead of a cursor: 1 if x touches
// nothing, and less than 0 if it closes gaps. The results for intervals that do not touch each other add up.
func rangesAdded(ahead Intervals, cursor model.Offset, x Interval) int {
	if x.From >= x.To || x.To <= cursor {
		return 0
	}
	added := 1
	if x.From <= cursor {
		added = 0
	}
	// The search starts one offset early to find a range that ends where x begins.
	for i := ahead.At(max(x.From, 1) - 1); i < len(ahead) && ahead[i].From <= x.To; i++ {
		added--
	}
	return added
}

// firstOfKeys returns the first unacknowledged message of x that has one of the keys, or the end of x.
func (p *Partition) firstOfKeys(x Interval, keys map[uint32]bool) model.Offset {
	for o, key := range p.leases.Keys(lease.Range{From: x.From, To: x.To}) {
		if keys[key] {
			return o
		}
	}
	return x.To
}

// AddKeys adds the keys of the unacknowledged messages of x to a set.
func (p *Partition) AddKeys(x Interval, keys map[uint32]bool) {
	for _, key := range p.leases.Keys(lease.Range{From: x.From, To: x.To}) {
		keys[key] = true
	}
}
