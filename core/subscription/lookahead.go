package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// With key order, the backlog of one slow key can fill a member, and a failing key can take every pull.
// A look-ahead pull therefore prefers heads: the first messages of keys that have no lease. It reads past
// the messages of busy keys, and its lease entry records their keys without leasing them. That
// reaches as far as a partition's window.

// maxLookAheads bounds a member's reads in a row that find no head.
const maxLookAheads = 8

// looksAhead reports whether a member's next pull prefers heads. A grant of heads alone may fill little
// of the member's room, so an ordinary one follows it.
func (d *sharedDelivery) looksAhead(c *competing, mb memberBacklog, now model.Mono) bool {
	return (mb.isSlow(now) || d.redelivered) && !c.gotHeads && c.overtaken < maxLookAheads
}

// preferHeads returns spans with the heads that a pull has read, and their number. It sets the scans
// that reach them, and sorts the pull's own spans so that they can fill the remaining room.
func (l *leasePlan) preferHeads(p *state.LeasePull) (heads []state.LeaseSpan, n uint64) {
	for _, span := range p.Spans {
		part, o := l.st.Partition(span.Partition), span.From
		edge := part.Edge()
		for ; o < span.To && n < p.Messages; o++ {
			if !l.claimHead(span.Partition, o, edge, span.Keys[o-span.From]) {
				continue
			}
			from := o
			if k := len(heads) - 1; k >= 0 && o > span.From && heads[k].Partition == span.Partition && heads[k].To == o &&
				heads[k].From >= span.From {
				from, heads = heads[k].From, heads[:k]
			}
			heads, n = append(heads, span.Slice(from, o+1)), n+1
		}
		if from := max(span.From, edge); from < o {
			p.Scans = append(p.Scans, span.Slice(from, o))
		}
	}
	slices.SortStableFunc(p.Spans, func(a, b state.LeaseSpan) int { return l.isNew(a) - l.isNew(b) })
	return heads, n
}

func (l *leasePlan) isNew(span state.LeaseSpan) int {
	if span.From < l.st.Partition(span.Partition).Edge() {
		return 0
	}
	return 1
}

// claimHead reports whether a message is a head that no earlier pull of the entry takes.
func (l *leasePlan) claimHead(n model.Partition, o, edge model.Offset, key uint32) bool {
	part := l.st.Partition(n)
	if l.claimed == nil {
		l.claimed, l.keys = map[state.Place]bool{}, map[model.Partition]map[uint32]bool{}
	}
	switch {
	case l.claimed[state.Place{Partition: n, Offset: o}] || part.IsAcked(o):
		return false
	case o < edge:
		if !l.backlog.partitions[n].heads.Has(o) {
			return false
		}
	case key != lease.NoKey:
		keys := l.keys[n]
		if keys == nil {
			keys = map[uint32]bool{}
			part.AddKeys(state.Interval{From: 0, To: state.NoEnd}, keys)
			l.keys[n] = keys
		}
		if keys[key] {
			return false
		}
		keys[key] = true
	}
	l.claimed[state.Place{Partition: n, Offset: o}] = true
	return true
}
