package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// Retention or compaction can delete a message while a handler works on it. With key order its lease must last until
// the member settles it, or the key's next message could go to another member at the same time.

// keepLeases takes the messages that members hold out of a pull's skips and passes. The cursor then stops at the
// first such message, and the rest of a skip becomes passes. It returns those, which no outcome of the entry reports.
func (l *leasePlan) keepLeases(p *leasePull) (skipped []call.Range) {
	if !l.st.keyed || len(p.skips)+len(p.passes) == 0 {
		return nil
	}
	held := map[model.Partition]intervals{}
	heldOf := func(n model.Partition) intervals {
		if _, isKnown := held[n]; !isKnown {
			held[n] = l.held(n)
		}
		return held[n]
	}
	var passes []pass
	for _, whole := range p.passes {
		for _, x := range heldOf(whole.partition).holes(whole.from, whole.to) {
			passes = append(passes, pass{whole.partition, whole.fence, x})
		}
	}
	for i, skip := range p.skips {
		kept, part := heldOf(skip.partition), &l.st.partitions[skip.partition]
		if len(kept) == 0 || kept[0].from >= skip.offset {
			continue
		}
		p.skips[i].offset = kept[0].from
		for _, x := range kept.holes(kept[0].from, skip.offset) {
			for _, open := range part.acked.holes(max(x.from, part.cursor), x.to) {
				passes = append(passes, pass{skip.partition, part.fence, open})
				skipped = append(skipped, call.Range{Partition: skip.partition, From: open.from, To: open.to})
			}
		}
	}
	p.passes = passes
	return skipped
}

// held returns the messages of a partition that sessions hold, or that earlier pulls of the entry may take.
func (l *leasePlan) held(n model.Partition) (out intervals) {
	for held := range l.st.partitions[n].leases.Leases() {
		if !held.Policy.OutlivesSession || held.Policy.SurvivesRecall {
			out.add(interval{held.From, held.To})
		}
	}
	for _, span := range l.spans {
		if span.partition == n && span.from < span.to {
			out.add(interval{span.from, span.to})
		}
	}
	return out
}

// passDeletedLetter takes a deleted range as acked, whose first message was to become a dead letter.
func (m *Machine) passDeletedLetter(h group.Host, st *subscription, n model.Partition, deleted interval) {
	if st.keyed { // members may hold the others, and pulls pass the rest
		deleted.to = min(deleted.to, deleted.from+1)
	}
	gap := pass{n, st.partitions[n].fence, deleted}
	m.propose(h, &passCommand{skip: skipCommand{id: st.id}, passes: []pass{gap}, limit: m.aheadLimit(h)})
}

// passDeletedLetters takes the messages below a log's start as acked that were to become dead letters. Thousands can
// wait for a dead-letter topic until retention deletes them, and they hold up the later ones.
func (m *Machine) passDeletedLetters(h group.Host, st *subscription, n model.Partition, start model.Offset) {
	part, t := &st.partitions[n], m.terms(h, st.id)
	var deleted intervals
	for i := range part.failed[:part.failedAt(start)] {
		if f := &part.failed[i]; f.exhausted(t.attempts) {
			deleted.push(f.offset)
		}
	}
	c := &passCommand{skip: skipCommand{id: st.id}, limit: m.aheadLimit(h)}
	for _, x := range deleted {
		c.passes = append(c.passes, pass{n, part.fence, x})
	}
	m.propose(h, c)
}
