package core

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/recovery"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the reasons for which a node stops for good: it was removed, its data directory is an
// old copy, or it belongs to another cluster.

// A node that was removed is out of the meta group, and so never hears of it. It would
// wait for a leader for ever, and keep clients waiting. Whoever it greets tells it, and as
// of which version of the catalog; it believes that if it knows of no newer one that named
// it, for it may have joined a moment ago, and who speaks may be behind.

// inCatalog says whether a node is part of the cluster as far as is known here.
func (s *Shard) inCatalog(id model.NodeID) bool {
	return slices.ContainsFunc(s.Nodes(), func(n *model.Node) bool { return n.ID == id })
}

// undoesRemoval reports whether a request would make a removed or leaving node a member again.
func (s *Shard) undoesRemoval(from model.NodeID, req call.Request) bool {
	join, ok := req.(*call.JoinNode)
	if !ok {
		return false
	}
	if announcesAddress := join.Node == from; announcesAddress {
		return !slices.ContainsFunc(s.Nodes(), func(n *model.Node) bool { return n.ID == from && !n.Leaving })
	}
	// A member that was cut off may repeat a request from before the node joined. A node that is still empty may join.
	p := s.peers.get(join.Node)
	wasMember := p != nil && p.registered == join.Disk && !p.empty
	return wasMember && !s.inCatalog(join.Node)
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
	known := s.follower.seen
	if s.inCatalog(s.cfg.Self) {
		known = max(known, s.meta.Catalog().Version())
	}
	if s.founding == nil || version <= known {
		return
	}
	if s.now.Mono < s.bootstrap.joiningUntil {
		// A member with an old catalog can admit an empty node that was since removed, while the
		// other members add it again. If the removal stands, the next hello repeats the notice.
		return
	}
	s.cfg.Probe.Hit(probe.RemovalHeard)
	cause := RemovedCause
	if recovery.IsBetween(known, version) {
		cause = LostCause // the survivors did not know of this node
	}
	s.refused = fmt.Sprintf("%s, as node %s says", cause, p.node.ID)
}

// RemovedCause begins the cause of a Refuse when nothing is wrong with the folder.
const RemovedCause = "this node was removed from the cluster"

// A node that has lost its data directory and is configured without peers creates a cluster of its
// own if its old cluster does not reach it first. Clients of the old cluster could then publish to
// it. The node stops as soon as it learns of the mistake.

// ConflictCause begins the cause of a Refuse when another cluster has a member with this node's
// name and address. Nothing is wrong with the data directory, so the operator may overrule it.
const ConflictCause = "this node runs a cluster of its own"

// Claimed says that a node of another cluster lists this node's name and address as a member.
type Claimed struct {
	By      model.NodeID
	Cluster string
}

func (Claimed) event() {}

// claimed ignores the claim in a cluster of several nodes. There, an outdated address in the other
// cluster is the likely cause, and the claim must not cost a working cluster its members.
func (s *Shard) claimed(c Claimed) {
	if len(s.Nodes()) == 1 {
		s.refused = fmt.Sprintf("%s, but node %s lists it as a member of cluster %.32q", ConflictCause, c.By, c.Cluster)
	}
}
