package lease

import (
	"iter"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// The caller keeps the acked offsets, and may refuse an ack at its limit. With key order an ack therefore has steps:
//
//  1. If it names deliveries, Finish ends the Stale ones, and MatchDelivery finds the messages that it may ack.
//  2. PlanAck says which of these are Acked now, and which are early.
//  3. The caller records the former and calls Remove. It then calls Hold for the latter.
//
// Without key order only Remove is needed.

// Finish ends the Stale leases of a delivery that its consumer has acked. The messages stay unacknowledged.
func (t *Table) Finish(messages Range, delivery uint64) (ended []Ended) {
	for r := range t.slots.overlapping(messages) {
		if r.value.delivery == delivery && r.value.step(eventFinish) {
			ended = append(ended, Ended{Range: r.Range, Delivery: delivery, Settled: true})
		}
	}
	return ended
}

// MatchDelivery yields the messages of a range that are in a table with key order, and whether an ack that names
// the delivery counts for each.
func (t *Table) MatchDelivery(messages Range, delivery uint64) iter.Seq2[model.Offset, bool] {
	return func(yield func(model.Offset, bool) bool) {
		for r := range t.slots.overlapping(messages) {
			s := &r.value
			isCurrent := s.state.HasLease() && s.delivery == delivery
			// Without this, a consumer that is always a little too slow would never make progress.
			isLate := s.state == Free && s.policy.SurvivesRecall && s.endedDelivery == delivery
			if !yield(r.From, isCurrent || isLate) {
				return
			}
		}
	}
}

// AckPlan divides the messages of an ack. Those in neither list are not acked.
type AckPlan struct {
	Acked Ranges
	Early Ranges // they become Held
}

// PlanAck decides an ack of messages below end in a table with key order. No plan is needed if none of the table's
// messages below end has OutlivesSession. The caller then acks all of the messages.
func (t *Table) PlanAck(messages Set, end model.Offset) (plan AckPlan, isNeeded bool) {
	n, _ := t.slots.find(end)
	items := t.slots.items[:n]
	if !slices.ContainsFunc(items, func(r run[slot]) bool { return r.value.policy.OutlivesSession }) {
		return AckPlan{}, false
	}
	hasUnacked := map[Key]bool{}
	for i := range items {
		r, s := &items[i], &items[i].value
		// A Held message waits for an earlier one, which already stands for its key.
		if s.state == Held {
			continue
		}
		isIgnored := transition(s.state, eventAck, s.policy) != Acked
		if isIgnored || !contains(messages, r.From) {
			hasUnacked[s.key] = s.key != NoKey
			continue
		}
		e := eventAck
		if hasUnacked[s.key] {
			e = eventEarlyAck
		}
		switch transition(s.state, e, s.policy) {
		case Acked:
			plan.Acked.push(r.Range)
		case Held:
			plan.Early.push(r.Range)
		default: // the early ack of a Free message has no effect
		}
	}
	return plan, true
}

// Hold applies AckPlan.Early.
func (t *Table) Hold(early Ranges) {
	t.slots.update(early, func(r *run[slot]) { r.value.step(eventEarlyAck) })
}

// Remove drops the messages that are acked, in whatever state. Retention, filters and dead letters ack messages too.
func (t *Table) Remove(acked Set) { t.slots.remove(acked) }

// Released returns the Held messages that no longer wait for an earlier one. The caller must ack them.
func (t *Table) Released() (released Ranges) {
	items := t.slots.items
	for len(items) > 0 && items[len(items)-1].value.state != Held {
		items = items[:len(items)-1]
	}
	hasUnacked := map[Key]bool{}
	for i := range items {
		s := &items[i].value
		if !hasUnacked[s.key] && transition(s.state, eventRelease, s.policy) == Acked {
			released.push(items[i].Range)
		} else {
			hasUnacked[s.key] = true
		}
	}
	return released
}
