package checker

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// A member of an ordered subscription can ack single offsets, as the TypeScript client does. The checks of order and
// cursors then apply as usual, except that deliveries and cursors may pass the offsets that were acked singly.

// findSingleAcks notes the subscriptions that get acks of single offsets.
func (j *judge) findSingleAcks() {
	j.hasSingleAcks = map[string]bool{}
	for i := range j.h.Ops {
		if ack := j.h.Ops[i].Ack; ack != nil && len(ack.Offsets) > 0 {
			j.hasSingleAcks[ack.Subscription] = true
		}
	}
}

// isOrderedWithSingles reports whether this file's checks apply. Without its creation, the mode is unknown.
func (j *judge) isOrderedWithSingles(s *sub) bool {
	return s.create != nil && !s.singly() && j.hasSingleAcks[s.name]
}

// readOrderedSingles records an ack that happened or may have, and the cursor in its response.
func (j *judge) readOrderedSingles(sp *subPart, i int32, op *Op) {
	a := op.Ack
	if sp.acksOf == nil {
		sp.acksOf = map[model.Offset][]int32{}
	}
	for _, offset := range a.Offsets {
		sp.acksOf[offset] = append(sp.acksOf[offset], i)
	}
	if op.done() {
		sp.events = append(sp.events, subEvent{call: op.Call, by: op.Return, low: a.Cursor, high: a.Cursor,
			generation: a.Generation, op: i, member: j.intern(string(a.Member)), kind: eventAck, single: true})
	}
}

// mayPass reports whether an event's delivery or cursor may lie beyond an offset that no cumulative ack covers.
func (j *judge) mayPass(s *sub, sp *subPart, ev *subEvent, offset model.Offset) bool {
	return j.unwanted(s, sp.log, offset) || slices.ContainsFunc(sp.acksOf[offset], func(i int32) bool {
		ack := &j.h.Ops[i]
		isKnown := ack.Ack.Generation != 0 && ev.generation != 0
		seekIsBetween := isKnown && sp.seeksUpTo(ack.Ack.Generation) != sp.seeksUpTo(ev.generation)
		return ack.Call <= ev.by && !seekIsBetween
	})
}

// dueFrom returns the first offset of [from, to) that an event must not pass, or to if there is none.
func (j *judge) dueFrom(s *sub, sp *subPart, ev *subEvent, from, to model.Offset) model.Offset {
	for from < to && j.mayPass(s, sp, ev, from) {
		from++
	}
	return from
}

// judgeOrderedSingles checks that an epoch's cursor passes only acked messages.
func (j *judge) judgeOrderedSingles(s *sub, sp *subPart, e *epoch) {
	if !e.known || s.vague() || sp.log.final == nil {
		return
	}
	var cursors, moves []*subEvent
	for i := range e.events {
		switch ev := &e.events[i]; {
		case ev.kind == eventDescribe || (ev.single && ev.by != Open):
			cursors = append(cursors, ev)
		case ev.movesCursor():
			moves = append(moves, ev)
		}
	}
	slices.SortStableFunc(cursors, func(a, b *subEvent) int { return cmp.Compare(a.by, b.by) })
	if e.lastTold {
		final := &subEvent{by: Open, low: e.last, op: noOp}
		if len(sp.seeks) > 0 {
			final.generation = sp.seeks[len(sp.seeks)-1].generation
		}
		cursors = append(cursors, final)
	}
	d := newDelivery(e, nil, moves)
	due := sp.log.final.LogStart
	for _, ev := range cursors {
		due = j.dueFrom(s, sp, ev, max(due, d.high(ev.by)), ev.low)
		j.checked(SkippedMessage)
		if due < ev.low {
			j.fail(SkippedMessage, []int32{ev.op}, "%s of %s: the cursor is %d, but offset %d was not acked",
				sp.log.name, s.name, ev.low, due)
			return
		}
	}
}

// movesCursor reports whether an event allows the cursor to rise to its offsets, whatever lies below them.
func (ev *subEvent) movesCursor() bool {
	return (ev.kind == eventAck && !ev.single) || ev.kind == eventSkip
}
