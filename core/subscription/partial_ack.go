package subscription

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// ackWhatFits applies as much of an item as the limit of acked ranges allows, and returns THROTTLED if a
// message remains unacknowledged. The message at the cursor is always accepted, so a consumer that
// repeats its acks makes progress however it groups them.
func (p *partition) ackWhatFits(item ackItem, limit int, keyed bool) *model.Error {
	refused := false
	if len(p.acked)+len(item.ahead) > limit {
		item.ahead, refused = p.selectFitting(item, limit, keyed)
	}
	// The limit is not checked again. Held acks that this one releases may exceed it, but each
	// replaces a lease, and refusing them would refuse the message at the cursor too.
	_ = p.ack(item, math.MaxInt)
	if !refused {
		return nil
	}
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, holesRetry,
		"partition %d: some offsets were not acknowledged, because the limit of %d ranges ahead of cursor %d is reached; "+
			"acknowledge earlier messages and retry", item.partition, limit, p.cursor)
}

// selectFitting returns the part of item.ahead that may be applied, and whether anything was left out.
// Lower offsets get the free ranges first.
func (p *partition) selectFitting(item ackItem, limit int, keyed bool) (fitting intervals, refused bool) {
	cursor := p.acked.free(max(p.cursor, item.next))
	ahead := p.acked[p.acked.at(cursor):]
	// A partition can be above a limit that was lowered. It may stay there, but not grow.
	room := max(limit, len(p.acked)) - len(ahead)

	growth := 0
	for _, x := range item.ahead {
		growth += rangesAdded(ahead, cursor, x)
	}
	if growth <= room {
		return item.ahead, false
	}

	// A refused message is delivered again, so the later messages of its key must stay open to follow it.
	refusedKeys := map[uint32]bool{}
	for _, x := range item.ahead {
		accepted := x
		if keyed {
			accepted.to = p.firstOfKeys(x, refusedKeys)
		}
		added := rangesAdded(ahead, cursor, accepted)
		if added > room {
			accepted.to = accepted.from
		} else {
			room -= added
		}
		fitting.add(accepted)
		if accepted.to == x.to {
			continue
		}
		refused = true
		if keyed {
			p.addKeys(interval{accepted.to, x.to}, refusedKeys)
		}
	}
	return fitting, refused
}

// rangesAdded returns by how much acking x changes the number of ranges ahead of a cursor: 1 if x touches
// nothing, and less than 0 if it closes gaps. The results for intervals that do not touch each other add up.
func rangesAdded(ahead intervals, cursor model.Offset, x interval) int {
	if x.from >= x.to || x.to <= cursor {
		return 0
	}
	added := 1
	if x.from <= cursor {
		added = 0
	}
	// The search starts one offset early to find a range that ends where x begins.
	for i := ahead.at(max(x.from, 1) - 1); i < len(ahead) && ahead[i].from <= x.to; i++ {
		added--
	}
	return added
}

// firstOfKeys returns the first unacknowledged message of x that has one of the keys, or the end of x.
func (p *partition) firstOfKeys(x interval, keys map[uint32]bool) model.Offset {
	for o, key := range p.leases.Keys(lease.Range{From: x.from, To: x.to}) {
		if keys[key] {
			return o
		}
	}
	return x.to
}

// addKeys adds the keys of the unacknowledged messages of x to a set.
func (p *partition) addKeys(x interval, keys map[uint32]bool) {
	for _, key := range p.leases.Keys(lease.Range{From: x.from, To: x.to}) {
		keys[key] = true
	}
}

// takeAcks removes the acks for the next entry from the queue, and returns them with the entry's limit of ranges.
// Acks that must exceed the limit get an entry of their own. Its limit has room for all leases of a partition.
func (m *Machine) takeAcks(h group.Host) (waits []*wait, limit uint32) {
	l, limit := m.lead, m.aheadLimit(h)
	l.acks = slices.DeleteFunc(l.acks, func(w *wait) bool {
		isExempt := m.blocksCursor(h, w, int(limit))
		if isExempt {
			waits = append(waits, w)
		}
		return isExempt
	})
	if len(waits) > 0 {
		return waits, uint32(m.config.MaxAhead + maxFailed)
	}
	waits, l.acks = l.acks, nil
	return waits, limit
}

// blocksCursor reports whether refusing an ack could stop a partition for good. Only the ack of the message at the
// cursor would make room, and members that keep their leases may never get that message: they can be at an in-flight
// limit, or a suspect can need a member without leases.
func (m *Machine) blocksCursor(h group.Host, w *wait, limit int) bool {
	st := m.state.subscriptions[w.id]
	if st == nil || !st.shared() {
		return false
	}
	return slices.ContainsFunc(w.items, func(item ackItem) bool {
		if st.inRange(item.partition) != nil {
			return false
		}
		part := &st.partitions[item.partition]
		if len(part.acked) < limit || part.leases.IsLeased(part.cursor) {
			return false
		}
		t := m.terms(h, st.id)
		return !m.noted(st, item.partition).withheld(part.cursor, h.Now(), &t)
	})
}
