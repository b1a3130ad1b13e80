package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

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
		return waits, uint32(m.config.MaxAhead + state.MaxFailed)
	}
	waits, l.acks = l.acks, nil
	return waits, limit
}

// blocksCursor reports whether refusing an ack could stop a partition for good. Only the ack of the message at the
// cursor would make room, and members that keep their leases may never get that message: they can be at an in-flight
// limit, or a suspect can need a member without leases.
func (m *Machine) blocksCursor(h group.Host, w *wait, limit int) bool {
	st := m.state.Subscription(w.id)
	if st == nil || !st.Shared() {
		return false
	}
	return slices.ContainsFunc(w.items, func(item state.AckItem) bool {
		if st.InRange(item.Partition) != nil {
			return false
		}
		part := st.Partition(item.Partition)
		if len(part.Acked()) < limit || part.Leases().IsLeased(part.Cursor()) {
			return false
		}
		t := m.terms(h, st.ID())
		return !m.noted(st, item.Partition).withheld(part.Cursor(), h.Now(), &t)
	})
}
