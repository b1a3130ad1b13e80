package core

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A node that was removed is out of the meta group, and so never hears of it. It would
// wait for a leader for ever, and keep clients waiting. Whoever it greets tells it, and as
// of which version of the catalog; it believes that if it knows of no newer one that named
// it, for it may have joined a moment ago, and who speaks may be behind.

// inCatalog says whether a node is part of the cluster as far as is known here.
func (s *Shard) inCatalog(id model.NodeID) bool {
	return slices.ContainsFunc(s.Nodes(), func(n *model.Node) bool { return n.ID == id })
}

// undoesRemoval reports whether a removed or leaving node announces a new address. That is the only
// JoinNode that a node sends for itself, and applying it would make the node a member again.
func (s *Shard) undoesRemoval(from model.NodeID, req call.Request) bool {
	join, ok := req.(*call.JoinNode)
	return ok && join.Node == from &&
		!slices.ContainsFunc(s.Nodes(), func(n *model.Node) bool { return n.ID == from && !n.Leaving })
}

func (s *Shard) tellRemoved(p *peer) {
	c := s.peers.to(p, controlLane)
	if c == nil {
		return
	}
	s.cfg.Probe.Hit(probe.RemovalTold)
	item(c, itemRemoved)
	version := s.meta.Catalog().Version()
	wire.Uint(c, &version)
}

// toldRemoved ends this node for good, if it is so.
func (s *Shard) toldRemoved(p *peer, version uint64) {
	known := s.seen
	if s.inCatalog(s.cfg.Self) {
		known = max(known, s.meta.Catalog().Version())
	}
	if s.founding == nil || version <= known {
		return
	}
	if s.now.Mono < s.joiningUntil {
		// A member with an old catalog can admit an empty node that was since removed, while the
		// other members add it again. If the removal stands, the next hello repeats the notice.
		return
	}
	s.cfg.Probe.Hit(probe.RemovalHeard)
	s.refused = fmt.Sprintf("%s, as node %s says", RemovedCause, p.node.ID)
}

// RemovedCause begins the cause of a Refuse when nothing is wrong with the folder.
const RemovedCause = "this node was removed from the cluster"
