package lease

import (
	"iter"

	"github.com/tapedeck/tapedeck/core/model"
)

// Lease describes consecutive messages. Without a lease, Session, Delivery and Until are 0, and Policy is that of the
// latest one.
type Lease struct {
	Range
	Key      Key // with key order
	State    State
	Policy   Policy
	Session  uint64
	Delivery uint64
	Until    model.Wall // see Table.Extend
}

func describe(r *run[slot]) Lease {
	s := &r.value
	return Lease{Range: r.Range, Key: s.key, State: s.state, Policy: s.policy, Session: s.session,
		Delivery: s.delivery, Until: s.until}
}

// Find describes one message. If the table does not have it, the result is the zero value, whose state is Free.
func (t *View) Find(o model.Offset) Lease {
	i, found := t.slots.find(o)
	if !found {
		return Lease{}
	}
	l := describe(&t.slots.items[i])
	l.Range = single(o)
	return l
}

// IsLeased reports whether a message has a lease.
func (t *View) IsLeased(o model.Offset) bool {
	i, found := t.slots.find(o)
	return found && t.slots.items[i].value.state.HasLease()
}

// All yields the messages that have a lease, in ascending order.
func (t *View) All() iter.Seq[Lease] {
	return func(yield func(Lease) bool) {
		for i := range t.slots.items {
			if r := &t.slots.items[i]; r.value.state.HasLease() && !yield(describe(r)) {
				return
			}
		}
	}
}

// Next implements Set for the messages in the table. All messages of the result have the same state and lease.
func (t *View) Next(o model.Offset) Range {
	i, _ := t.slots.find(o)
	if i == len(t.slots.items) {
		return Range{}
	}
	return t.slots.items[i].Range
}

// Len returns the number of messages in the table.
func (t *View) Len() int { return int(t.slots.messages) }

// Count returns the number of leased messages, of one session and of all.
func (t *View) Count(session uint64) (own, all uint64) {
	for i := range t.slots.items {
		r := &t.slots.items[i]
		if !r.value.state.HasLease() {
			continue
		}
		all += r.Count()
		if r.value.session == session {
			own += r.Count()
		}
	}
	return own, all
}
