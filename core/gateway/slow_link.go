package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// slowLinkRecheck is the interval at which an overdue attempt is examined again.
const slowLinkRecheck = 50 * time.Millisecond

// onlySlow reports whether an overdue attempt is worth waiting for. A new attempt would send its
// data, or cause its response, a second time, and would take just as long.
func (g *Gateway) onlySlow(a *ask) bool {
	if g.h.Now() >= a.deadline {
		return false
	}
	if leader, known := g.h.Leader(a.group); known && leader != a.node && !a.near && !a.properties().ReadOnly() {
		return false
	}
	// The leader's own links are not visible from here. It responds when it loses its quorum.
	if r, ok := a.req.(*call.Append); ok && len(r.Batch) > largeAppendBytes {
		return g.h.Responsive(a.node)
	}
	return g.h.InTransit(a.node, &a.mark)
}
