package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file answers whether a peer is up, and what it is fit for. All answers come from its liveness.Peer.
//
// Leaders, followers, transfers and the choice of a node for a request need it to be live. Reports and placement are
// more patient, because a wrong "down" raises an alert or moves data: they ask how long ago it was heard.

// isLive reports whether packets get to a peer and back. p may be nil.
func (p *peer) isLive() bool { return p != nil && p.liveness.State() == liveness.Live }

// isClosed reports whether a connection to a peer has ended, and nothing was heard since.
func (p *peer) isClosed() bool { return p.liveness.State() == liveness.Closed }

// supports reports whether another node is live with the data directory that holds a replica.
func (ps *peerSet) supports(r model.Replica) bool {
	p := ps.get(r.Node)
	return p.isLive() && p.inc.Disk == r.Disk
}

// responsive is isLive for a peer that may share no group with this node, and then is watched only on demand.
func (ps *peerSet) responsive(p *peer) bool {
	if p == nil {
		return false
	}
	p.liveness.Ask(ps.now.Mono, ps.heartbeats.timing())
	return p.isLive() && ps.reachable(p)
}

// isLate reports whether this node or a peer is behind with its work.
func (ps *peerSet) isLate(n model.NodeID) bool {
	p := ps.get(n)
	return p != nil && p.liveness.Late(ps.now.Mono, ps.heartbeats.timing())
}

// reachable reports whether a peer was heard recently, even if its connection has broken since, and can be used.
func (ps *peerSet) reachable(p *peer) bool {
	return p.liveness.HeardWithin(ps.now.Mono, reachableFor) && ps.whyUnusable(p) == ""
}

// whyUnusable returns a sign of life for a peer whose packets arrive in vain, and otherwise "".
func (ps *peerSet) whyUnusable(p *peer) string {
	switch {
	case p.liveness.IsStalled():
		return stalledSign
	case p.cluster != 0 && p.liveness.UnconfirmedFor(ps.now.Mono) >= reachableFor: // only members confirm
		return oneWaySign
	}
	return ""
}

// isUp reports whether a peer is reachable and connected. p may be nil.
func (ps *peerSet) isUp(p *peer) bool { return p != nil && !p.isClosed() && ps.reachable(p) }

// replicaIsUp reports whether another node is up with the data directory that holds a replica.
func (ps *peerSet) replicaIsUp(r model.Replica) bool {
	p := ps.get(r.Node)
	return ps.isUp(p) && p.inc.Disk == r.Disk
}

// canLead reports whether a replica on another node is live and stays so.
func (ps *peerSet) canLead(r model.Replica) bool {
	return ps.supports(r) && !ps.isStopping(r.Node)
}

// hasSuccessor reports whether another node could lead a group.
func (ps *peerSet) hasSuccessor(m *member) bool {
	return slices.ContainsFunc(m.r.Group().Replicas, ps.canLead)
}

// isStopping reports whether a peer said that it is about to stop, or that its disk stalls.
func (ps *peerSet) isStopping(n model.NodeID) bool {
	p := ps.get(n)
	return p != nil && p.stopping
}

// StoppingPeers returns the nodes that are heard, and say that they are about to stop or that their disk stalls.
func (s *Shard) StoppingPeers() (nodes []model.NodeID) {
	for _, p := range s.peers.all {
		if p.stopping && s.peers.isUp(p) {
			nodes = append(nodes, p.node.ID)
		}
	}
	return nodes
}

// acceptsCalls reports whether requests may go to a peer. Silence does not count, because requests have timeouts.
// p may be nil.
func (p *peer) acceptsCalls() bool {
	return p != nil && p.inc.Boot != 0 && !p.isClosed() && !p.liveness.IsStalled() && !p.stopping
}

// there says of replicas whether their nodes were heard since a moment, with their folders.
func (ps *peerSet) there(since model.Mono) func(model.Replica) bool {
	return func(r model.Replica) bool {
		p := ps.get(r.Node)
		return r.Node == ps.cfg.Self || p != nil && p.inc.Disk == r.Disk && p.liveness.HeardAt() > since
	}
}

// mostAreThere says that a group's campaign may be decided. One that cannot be ends with
// a question, and takes no turn from those that can.
func (ps *peerSet) mostAreThere(m *member) bool {
	g := m.r.Group()
	return g.GoesOnWithout(0, func(r model.Replica) bool {
		p := ps.get(r.Node)
		return p == nil || !p.isClosed()
	})
}

// probe implements reconcile.Probe. The metadata leader exchanges heartbeats with every node.
func (p *placement) probe(n *model.Node) (up, full bool) {
	s := p.s
	peer := s.peers.get(n.ID)
	if peer == nil {
		return n.ID == s.cfg.Self, s.disks.diskLow
	}
	heard, limit := peer.liveness.HeardAt(), max(silenceLimit, 4*s.cfg.Timing.Election)
	if n.Health == model.NodeUp {
		heard = max(heard, s.Replica(model.MetaGroup).LeadsSince()) // a new leader has to listen first
	} else if heard == 0 {
		return false, false
	}
	isConnected := !peer.isClosed() && s.peers.whyUnusable(peer) == ""
	return isConnected && !peer.stopping && s.heard.Sub(heard) < limit, peer.diskLow || s.avoids(n.ID)
}

// hasWrongClock reports whether a node's clock differs from the median. This node's counts only after its logs have
// recorded the loss of trust. Otherwise a successor could take a step of most clocks for downtime.
func (s *Shard) hasWrongClock(n model.NodeID) bool {
	if n == s.cfg.Self {
		return s.clock.wrongFor >= 2*recordClockEvery
	}
	p := s.peers.get(n)
	return p != nil && p.wrongClock
}

// unfit reports whether a node is unfit, as far as this node knows.
func (s *Shard) unfit(n model.NodeID) bool {
	if n == s.cfg.Self {
		return s.fitness.unfit
	}
	p := s.peers.get(n)
	return p != nil && p.versions.NoStore && tier.SettingsOf(s.Catalog()).Enabled()
}

// avoids reports whether to keep leadership and replicas away from a node. If this node is unfit
// too, the store may be down for all, and repairs must go on.
func (s *Shard) avoids(n model.NodeID) bool { return !s.fitness.unfit && s.unfit(n) }
