package lease

import (
	"iter"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Timers are the leader's notes on the leases of one Table. They are not replicated, and their methods only read
// the table. The zero value is ready.
//
// A lease's timer is running or expiring:
//
//	running  -> running    Extend, Renew and Shorten move the deadline
//	running  -> expiring   Expire finds it due, and the leader proposes the return; it can no longer be extended
//	expiring -> running    Postpone, if that proposal was dropped; Restart; Resume
//
// The table does not tell them when a lease ends, so notes of ended leases remain until they are pruned.
type Timers struct {
	notes   runs[note]
	pruneAt int // the number of runs at which Start prunes them
}

type note struct {
	delivery   uint64
	since      model.Mono // when the lease began, or the leadership if that is later
	deadline   model.Mono
	bytes      uint32 // of each message; 0: unknown
	isExpiring bool
	isExtended bool // by its consumer
	isResumed  bool // an earlier leader may have extended it
}

// minPruneAt keeps a small table from being pruned for every delivery.
const minPruneAt = 64

// Timed is a lease with the leader's notes.
type Timed struct {
	Lease
	Since      model.Mono
	Bytes      uint32 // of each message; 0: unknown
	IsExtended bool   // as far as this replica knows
}

// each calls f for the leased messages of a table, in ascending order and in ranges that have one slot and one note.
// f must not change them, and ends the iteration by returning false.
func (ts *Timers) each(t *View, f func(Range, *run[slot], *note) bool) {
	notes := ts.notes.items
	var missing note // it is due at once, so that no lease lasts for ever
	for i := range t.slots.items {
		r := &t.slots.items[i]
		if !r.value.state.HasLease() {
			continue
		}
		for from := r.From; from < r.To; {
			for len(notes) > 0 && notes[0].To <= from {
				notes = notes[1:]
			}
			x, n := Range{from, r.To}, &missing
			if len(notes) > 0 && notes[0].From <= from {
				x.To = min(x.To, notes[0].To)
				n = &notes[0].value
			} else if len(notes) > 0 {
				x.To = min(x.To, notes[0].From)
			}
			if !f(x, r, n) {
				return
			}
			from = x.To
		}
	}
}

func (ts *Timers) update(messages Set, f func(*note)) {
	ts.notes.fill(messages)
	ts.notes.update(messages, func(r *run[note]) { f(&r.value) })
}

// prune drops the notes of messages that have left the table.
func (ts *Timers) prune(t *View) {
	ts.notes.removeFunc(func(r *run[note]) bool {
		next := t.Next(r.From)
		return next.IsEmpty() || next.From >= r.To
	})
	ts.pruneAt = max(minPruneAt, 2*len(ts.notes.items))
}

// Start starts the timers of a new delivery.
func (ts *Timers) Start(t *View, messages Range, delivery uint64, now, deadline model.Mono) {
	if len(ts.notes.items) >= ts.pruneAt {
		ts.prune(t)
	}
	ts.update(messages, func(n *note) { *n = note{delivery: delivery, since: now, deadline: deadline} })
}

// Restart starts the timers again for a repeated pull. It does not shorten a recorded extension.
func (ts *Timers) Restart(t *View, messages Range, now, deadline model.Mono) {
	var restarted Ranges
	for r := range t.slots.overlapping(messages) {
		if r.value.until == 0 {
			restarted.push(Range{max(r.From, messages.From), min(r.To, messages.To)})
		}
	}
	ts.update(restarted, func(n *note) {
		n.since = now
		n.deadline = deadline
		n.isExpiring = false
	})
}

// Resume starts the timers of all leases for a new leadership.
func (ts *Timers) Resume(t *View, now model.Mono, deadlineOf func(Lease) model.Mono) {
	var resumed runs[note]
	ts.each(t, func(x Range, r *run[slot], earlier *note) bool {
		n := note{delivery: r.value.delivery, since: now, deadline: deadlineOf(describe(r)), isResumed: true}
		// This replica may have led before, but the message may have been delivered again since.
		if earlier.delivery == n.delivery {
			n.bytes = earlier.bytes
			n.isExtended = earlier.isExtended
		}
		resumed.push(x, n)
		return true
	})
	ts.notes = resumed
}

// SetSizes notes the sizes of the messages from an offset on, for those that a delivery has got.
func (ts *Timers) SetSizes(delivery uint64, from model.Offset, sizes []uint32) {
	var changes []model.Offset
	messages := Range{from, from + model.Offset(len(sizes))}
	if messages.IsEmpty() {
		return
	}
	ts.notes.split(messages)
	for r := range ts.notes.overlapping(messages) {
		for o := r.From + 1; o < r.To && r.value.delivery == delivery; o++ {
			if sizes[o-from] != sizes[o-from-1] {
				changes = append(changes, o)
			}
		}
	}
	ts.notes.cut(changes)
	for r := range ts.notes.overlapping(messages) {
		if r.value.delivery == delivery {
			r.value.bytes = sizes[r.From-from]
		}
	}
}

// Extend sets the deadline of leases that are not expiring, at their consumer's request.
func (ts *Timers) Extend(messages Set, deadline model.Mono) {
	ts.update(messages, func(n *note) {
		n.deadline = deadline
		n.isExtended = true
	})
}

// Renewal describes a call of Renew.
type Renewal struct {
	Deliveries map[uint64]bool
	Deadline   model.Mono
	// The leases of the deliveries up to LastRead are not renewed beyond the age MaxAge.
	LastRead uint64
	MaxAge   time.Duration
}

// Renew lengthens the detached leases that their consumer has not extended. It adds the deliveries that have such a
// lease to unextended.
func (ts *Timers) Renew(t *View, r *Renewal, unextended map[uint64]bool) {
	var messages Ranges
	ts.each(t, func(x Range, held *run[slot], n *note) bool {
		s := &held.value
		if s.policy.OutlivesSession && s.state.Expires() && !n.isExtended && r.Deliveries[s.delivery] {
			messages.push(x)
			unextended[s.delivery] = true
		}
		return true
	})
	ts.update(messages, func(n *note) {
		deadline := r.Deadline
		if n.delivery <= r.LastRead {
			deadline = min(deadline, n.since.Add(r.MaxAge))
		}
		n.deadline = max(n.deadline, deadline)
	})
}

// Shorten ends a session's leases by a deadline, except those that its consumer may have extended.
func (ts *Timers) Shorten(t *View, session uint64, deadline model.Mono) {
	var messages Ranges
	ts.each(t, func(x Range, held *run[slot], n *note) bool {
		if held.value.session == session && !n.isExtended && !n.isResumed {
			messages.push(x)
		}
		return true
	})
	ts.update(messages, func(n *note) { n.deadline = min(n.deadline, deadline) })
}

// Expire lists the leases that are due and have the given Policy.OutlivesSession. They are expiring from then on.
func (ts *Timers) Expire(t *View, now model.Mono, outlivesSession bool) (due []Lease) {
	ts.prune(t)
	var messages Ranges
	ts.each(t, func(x Range, r *run[slot], n *note) bool {
		isDue := r.value.state.Expires() && !n.isExpiring && n.deadline <= now
		if isDue && r.value.policy.OutlivesSession == outlivesSession {
			l := describe(r)
			l.Range = x
			due = append(due, l)
			messages.push(x)
		}
		return true
	})
	ts.update(messages, func(n *note) { n.isExpiring = true })
	return due
}

// Postpone makes expiring leases come due again.
func (ts *Timers) Postpone(messages Set, deadline model.Mono) {
	ts.update(messages, func(n *note) {
		n.deadline = deadline
		n.isExpiring = false
	})
}

func (ts *Timers) find(o model.Offset) note {
	i, found := ts.notes.find(o)
	if !found {
		return note{}
	}
	return ts.notes.items[i].value
}

// IsExpiring reports whether the return of a leased message has been proposed.
func (ts *Timers) IsExpiring(o model.Offset) bool { return ts.find(o).isExpiring }

// HasExpiring reports whether any leased message IsExpiring.
func (ts *Timers) HasExpiring(t *View) (found bool) {
	ts.each(t, func(_ Range, r *run[slot], n *note) bool {
		found = r.value.state.Expires() && n.isExpiring
		return !found
	})
	return found
}

// Since returns when a leased message's timer started.
func (ts *Timers) Since(o model.Offset) model.Mono { return ts.find(o).since }

// Deadline returns when Expire next has a result, or model.Never.
func (ts *Timers) Deadline(t *View) model.Mono {
	deadline := model.Never
	ts.each(t, func(_ Range, r *run[slot], n *note) bool {
		if r.value.state.Expires() && !n.isExpiring {
			deadline = min(deadline, n.deadline)
		}
		return true
	})
	return deadline
}

// Leases yields the messages that have a lease, in ascending order.
func (ts *Timers) Leases(t *View) iter.Seq[Timed] {
	return func(yield func(Timed) bool) {
		ts.each(t, func(x Range, r *run[slot], n *note) bool {
			l := Timed{Lease: describe(r), Since: n.since, Bytes: n.bytes, IsExtended: n.isExtended}
			l.Range = x
			return yield(l)
		})
	}
}
