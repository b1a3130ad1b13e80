package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// slowLinkRecheck is the interval at which an overdue attempt is examined again.
const slowLinkRecheck = 50 * time.Millisecond

// links is implemented by a Host that can tell a slow link from a lost packet.
type links interface {
	// InTransit reports whether data to or from a responsive node may still arrive. The first
	// call for a transfer sets *mark, which starts at 0.
	InTransit(n model.NodeID, mark *uint64) bool
	// Responsive reports whether a node answers control packets.
	Responsive(n model.NodeID) bool
}

// onlySlow reports whether an overdue attempt is worth waiting for. A new attempt would send its
// data, or cause its response, a second time, and would take just as long.
func (g *Gateway) onlySlow(a *ask) bool {
	l, ok := g.h.(links)
	if !ok || g.h.Now() >= a.deadline {
		return false
	}
	if leader, known := g.h.Leader(a.group); known && leader != a.node && !a.near && !readOnly(a.req) {
		return false
	}
	// The leader's own links are not visible from here. It responds when it loses its quorum.
	if r, ok := a.req.(*call.Append); ok && len(r.Batch) > largeAppendBytes {
		return l.Responsive(a.node)
	}
	return l.InTransit(a.node, &a.mark)
}
