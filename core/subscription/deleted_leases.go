package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Retention or compaction can delete a message while a handler works on it. With key order its lease must last until
// the member settles it, or the key's next message could go to another member at the same time.

// keepLeases takes the messages that members hold out of a pull's skips and passes. The cursor then stops at the
// first such message, and the rest of a skip becomes passes. It returns those, which no outcome of the entry reports.
func (l *leasePlan) keepLeases(p *state.LeasePull) (skipped []call.Range) {
	if !l.st.Keyed() || len(p.Skips)+len(p.Passes) == 0 {
		return nil
	}
	held := map[model.Partition]state.Intervals{}
	heldOf := func(n model.Partition) state.Intervals {
		if _, isKnown := held[n]; !isKnown {
			held[n] = l.held(n)
		}
		return held[n]
	}
	var passes []state.Pass
	for _, whole := range p.Passes {
		for _, x := range heldOf(whole.Partition).Holes(whole.From, whole.To) {
			passes = append(passes, state.Pass{Partition: whole.Partition, Fence: whole.Fence, Interval: x})
		}
	}
	for i, skip := range p.Skips {
		kept, part := heldOf(skip.Partition), l.st.Partition(skip.Partition)
		if len(kept) == 0 || kept[0].From >= skip.Offset {
			continue
		}
		p.Skips[i].Offset = kept[0].From
		for _, x := range kept.Holes(kept[0].From, skip.Offset) {
			for _, open := range part.Acked().Holes(max(x.From, part.Cursor()), x.To) {
				passes = append(passes, state.Pass{Partition: skip.Partition, Fence: part.Fence(), Interval: open})
				skipped = append(skipped, call.Range{Partition: skip.Partition, From: open.From, To: open.To})
			}
		}
	}
	p.Passes = passes
	return skipped
}

// held returns the messages of a partition that sessions hold, or that earlier pulls of the entry may take.
func (l *leasePlan) held(n model.Partition) (out state.Intervals) {
	for held := range l.st.Partition(n).Leases().All() {
		if !held.Policy.OutlivesSession || held.Policy.SurvivesRecall {
			out.Add(state.Interval{From: held.From, To: held.To})
		}
	}
	for _, span := range l.spans {
		if span.Partition == n && span.From < span.To {
			out.Add(state.Interval{From: span.From, To: span.To})
		}
	}
	return out
}

// passDeletedLetter takes a deleted range as acked, whose first message was to become a dead letter.
func (m *Machine) passDeletedLetter(h group.Host, st *state.Subscription, n model.Partition, deleted state.Interval) {
	if st.Keyed() { // members may hold the others, and pulls pass the rest
		deleted.To = min(deleted.To, deleted.From+1)
	}
	gap := state.Pass{Partition: n, Fence: st.Partition(n).Fence(), Interval: deleted}
	c := &state.PassCommand{Skip: state.SkipCommand{ID: st.ID()}, Passes: []state.Pass{gap}, Limit: m.aheadLimit(h)}
	m.propose(h, c)
}

// passDeletedLetters takes the messages below a log's start as acked that were to become dead letters. Thousands can
// wait for a dead-letter topic until retention deletes them, and they hold up the later ones.
func (m *Machine) passDeletedLetters(h group.Host, st *state.Subscription, n model.Partition, start model.Offset) {
	part, t := st.Partition(n), m.terms(h, st.ID())
	var deleted state.Intervals
	for i := range part.Failed()[:part.FailedAt(start)] {
		if f := &part.Failed()[i]; f.Exhausted(t.attempts) {
			deleted.Push(f.Offset())
		}
	}
	c := &state.PassCommand{Skip: state.SkipCommand{ID: st.ID()}, Limit: m.aheadLimit(h)}
	for _, x := range deleted {
		c.Passes = append(c.Passes, state.Pass{Partition: n, Fence: part.Fence(), Interval: x})
	}
	m.propose(h, c)
}
