package lease

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// Table has the leases of one partition. With key order it also has every other message that is not acked, up to the
// last one that a pull has seen. The zero value is an empty table without key order.
type Table struct{ View }

// View has the methods of a Table that change nothing. Code outside Apply gets only the View.
type View struct {
	keyOrdered bool
	slots      runs[slot] // with key order, each run is one message
}

// slot is what the table knows of a message.
type slot struct {
	state  State
	policy Policy // of its latest lease
	key    Key    // with key order

	// These are 0 without a lease.
	session  uint64
	delivery uint64
	until    model.Wall // the recorded end, by the log's age clock; 0: a new leader grants a full ack deadline

	// endedDelivery is the delivery of its latest lease, once that has ended. It is kept only with SurvivesRecall.
	endedDelivery uint64
}

// Grant is what a pull's leases have in common.
type Grant struct {
	Session  uint64
	Delivery uint64
	Policy   Policy
	Until    model.Wall // see Table.Extend
}

// Ended is a lease that has ended without an ack.
type Ended struct {
	Range
	Delivery uint64
	// Settled says that its own consumer has nacked the message, or has acked it without effect.
	Settled bool
	// Failed says that the lease itself was returned, and was not Stale. Only then does it use an attempt.
	Failed bool
}

// NewTable returns an empty table.
func NewTable(keyOrdered bool) Table { return Table{View{keyOrdered: keyOrdered}} }

// Clone returns an independent copy.
func (t *Table) Clone() Table {
	clone := *t
	clone.slots.items = slices.Clone(t.slots.items)
	return clone
}

// take leases a message that has no lease.
func (s *slot) take(g *Grant, keyOrdered bool) {
	*s = slot{
		state:    transition(s.state, eventTake, s.policy),
		policy:   g.Policy.stored(keyOrdered),
		key:      s.key,
		session:  g.Session,
		delivery: g.Delivery,
		until:    g.Until,
	}
}

// step applies any other event that leaves the message in the table, and reports whether it has ended a lease.
func (s *slot) step(e event) (hasEnded bool) {
	hadLease := s.state.HasLease()
	s.state = transition(s.state, e, s.policy)
	if !hadLease || s.state.HasLease() {
		return false
	}
	if s.policy.SurvivesRecall {
		s.endedDelivery = s.delivery
		s.policy.OnePerKey = false
	}
	s.session = 0
	s.delivery = 0
	s.until = 0
	return true
}

// Take leases messages that are not in the table. With key order, use a KeyScan instead.
func (t *Table) Take(messages Ranges, g *Grant) {
	var s slot
	s.take(g, false)
	t.slots.insert(messages, s)
}

// Extend records when leases end, so that a new leader does not end them sooner. 0 removes the record.
func (t *Table) Extend(messages Set, until model.Wall) {
	t.slots.update(messages, func(r *run[slot]) {
		if r.value.state.HasLease() {
			r.value.until = until
		}
	})
}

// Return ends the leases of messages without an ack. With key order it then recalls the later messages of their keys.
// isNack says that the consumer has asked for it. The result has the returned leases first, in ascending order.
func (t *Table) Return(messages Set, isNack bool) (ended []Ended) {
	firstOfKey := map[Key]model.Offset{}
	t.slots.update(messages, func(r *run[slot]) {
		s := &r.value
		// A Stale message was due for redelivery anyway, and the later ones of its key were recalled with it.
		lease := Ended{Range: r.Range, Delivery: s.delivery, Settled: isNack, Failed: s.state != Stale}
		if !s.step(eventReturn) {
			return
		}
		ended = append(ended, lease)
		if _, isKnown := firstOfKey[s.key]; !isKnown && lease.Failed && s.key != NoKey {
			firstOfKey[s.key] = r.From
		}
	})
	if len(ended) == 0 {
		return nil
	}
	if !t.keyOrdered {
		t.slots.removeFunc(func(r *run[slot]) bool { return !r.value.state.HasLease() })
		return ended
	}
	return t.recall(firstOfKey, ended)
}

// recall applies eventRecall to each message that follows a returned one of its key. It appends the leases that end.
func (t *Table) recall(firstOfKey map[Key]model.Offset, ended []Ended) []Ended {
	start, _ := t.slots.find(ended[0].To)
	for i := start; i < len(t.slots.items); i++ {
		r := &t.slots.items[i]
		if first, wasReturned := firstOfKey[r.value.key]; !wasReturned || r.From <= first {
			continue
		}
		lease := Ended{Range: r.Range, Delivery: r.value.delivery, Settled: r.value.state == Held}
		if r.value.step(eventRecall) {
			ended = append(ended, lease)
		}
	}
	return ended
}

// EndSession calls Return for the leases that depend on a session.
func (t *Table) EndSession(session uint64) []Ended {
	var messages Ranges
	for i := range t.slots.items {
		if r := &t.slots.items[i]; r.value.session == session && !r.value.policy.OutlivesSession {
			messages.push(r.Range)
		}
	}
	return t.Return(messages, false)
}

// Revoke calls Return for a message whose handler may hang. That includes the key's later leases that would
// survive the recall, because they wait behind that handler and would block the key.
func (t *Table) Revoke(o model.Offset) []Ended {
	first, found := t.slots.find(o)
	if !found || !t.slots.items[first].value.state.HasLease() {
		return nil
	}
	messages, key := Ranges{single(o)}, t.slots.items[first].value.key
	for i := first + 1; i < len(t.slots.items) && key != NoKey; i++ {
		if r := &t.slots.items[i]; r.value.key == key && r.value.policy.SurvivesRecall {
			messages.push(r.Range)
		}
	}
	return t.Return(messages, false)
}

// Reconnect follows a session's new connection. The responses of the old one may be lost, so its keys go on only
// after their leases have ended.
func (t *Table) Reconnect(session uint64) {
	for i := range t.slots.items {
		if s := &t.slots.items[i].value; s.session == session && s.policy.SurvivesRecall {
			s.policy.OnePerKey = true
		}
	}
}

// Reset empties the table for a seek. It returns the leases whose consumers do not learn of the seek, and still have
// to handle their messages in key order.
func (t *Table) Reset() (unfinished []Lease) {
	for i := range t.slots.items {
		r := &t.slots.items[i]
		if s := &r.value; s.policy.SurvivesRecall && s.state.Expires() && s.key != NoKey {
			unfinished = append(unfinished, describe(r))
		}
	}
	t.slots = runs[slot]{}
	return unfinished
}
