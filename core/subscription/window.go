package subscription

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A partition's window bounds the messages that it tracks: those with a lease or a failure, and with key order all that
// a pull has seen. A lease entry states the window, so the leader can change these rules.

// countTracked counts the messages in a partition's window.
func countTracked(p *state.Partition, keyed bool) int {
	if keyed { // the table has the failed ones too
		return p.Leases().Len()
	}
	return p.Leases().Len() + len(p.Failed())
}

// window returns how many messages a partition may track for a pull.
func (t *terms) window() int {
	if t.scope == nil || t.scope.Window == 0 {
		return state.MaxFailed
	}
	return min(state.MaxFailed, int(t.scope.Window))
}

// windowRoom returns the number of further messages that a partition may track for a pull.
func (t *terms) windowRoom(p *state.Partition) uint64 {
	return uint64(max(0, t.window()-countTracked(p, t.keyed)))
}

// maxWindowRoom is windowRoom for a pull without a scope.
func (t *terms) maxWindowRoom(p *state.Partition) uint64 {
	return uint64(max(0, state.MaxFailed-countTracked(p, t.keyed)))
}

// keepWithinWindow enforces the window of a pull with key order, in place of Apply. That counts a failed message twice,
// so half a window of bad messages would stop all other keys.
func (l *leasePlan) keepWithinWindow(p *state.LeasePull) {
	used := map[model.Partition]int{}
	for i := range p.Spans {
		span := &p.Spans[i]
		part := l.st.Partition(span.Partition)
		from := min(max(span.From, part.Edge()), span.To)
		room := max(0, int(p.Window)-countTracked(part, true)-used[span.Partition])
		to := min(span.To, from+model.Offset(room))
		used[span.Partition] += int(to - from)
		*span = span.Slice(span.From, to)
	}
	p.Window += state.MaxFailed
}

// scanKeys has a pull record the keys of all its new messages, so that it can pass over some of them.
func (l *leasePlan) scanKeys(p *state.LeasePull) {
	if !l.st.Keyed() {
		return
	}
	for _, span := range p.Spans {
		if from := max(span.From, l.st.Partition(span.Partition).Edge()); from < span.To {
			p.Scans = append(p.Scans, span.Slice(from, span.To))
		}
	}
}
