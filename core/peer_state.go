package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file answers whether a peer is up, and what it is fit for. The limits on silence differ on purpose:
//
//	question        limit                       a wrong "down" costs
//	silent          the election timeout        heartbeats and timers for each group
//	responsive      the same, after a ping      a transfer that starts again
//	answersQuickly  half of blockedAfter        a blocked partition waits longer
//	there           the caller's                a membership change waits
//	isUp            reachableFor                a risk in the status, and no leadership or reads for the peer
//	probe           silenceLimit                the peer's replicas are placed elsewhere
//	acceptsCalls    none                        a client's request fails

// reachable reports whether a peer was heard recently, even if its connection has broken since.
func (ps *peerSet) reachable(p *peer) bool {
	return p.known && ps.now.Mono.Sub(p.heard) < reachableFor
}

// isUp reports whether a peer is reachable and connected. p may be nil.
func (ps *peerSet) isUp(p *peer) bool { return p != nil && !p.down && ps.reachable(p) }

// replicaIsUp reports whether another node is up with the data directory that holds a replica.
func (ps *peerSet) replicaIsUp(r model.Replica) bool {
	p := ps.get(r.Node)
	return ps.isUp(p) && p.inc.Disk == r.Disk
}

// canLead reports whether a replica on another node is up and stays so.
func (ps *peerSet) canLead(r model.Replica) bool {
	return ps.replicaIsUp(r) && !ps.isStopping(r.Node)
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

// acceptsCalls reports whether requests may go to a peer. Silence does not count, because requests have timeouts.
// p may be nil.
func (p *peer) acceptsCalls() bool { return p != nil && p.inc.Boot != 0 && !p.down && !p.stopping }

// answersQuickly reports whether a replica on another node could vote before a blocked leader campaigns again.
func (ps *peerSet) answersQuickly(r model.Replica) bool {
	p := ps.get(r.Node)
	return p != nil && !p.down && p.inc.Disk == r.Disk && ps.now.Mono.Sub(p.heard) < blockedAfter/2
}

// silent reports whether a peer has sent nothing for an election timeout.
func (ps *peerSet) silent(p *peer, now model.Mono) bool {
	return now.Sub(p.heard) >= ps.cfg.Timing.Election
}

// responsive reports whether a peer answers on the control lane within the election timeout. It
// sends the hellos that find this out, so a silent peer is noticed by repeated calls.
func (ps *peerSet) responsive(p *peer) bool {
	if !ps.isUp(p) {
		return false
	}
	l, now := &p.link, ps.now.Mono
	if now >= l.pingAgain {
		l.pingAgain = now.Add(ps.cfg.Timing.Election / 2)
		if l.pingedAt == 0 {
			l.pingedAt = now
		}
		ps.local.sendHello(p, true)
	}
	return l.pingedAt == 0 || now.Sub(l.pingedAt) < ps.cfg.Timing.Election+ps.grace(p.node.ID)
}

// there says of replicas whether their nodes were heard since a moment, with their folders.
func (ps *peerSet) there(since model.Mono) func(model.Replica) bool {
	return func(r model.Replica) bool {
		p := ps.get(r.Node)
		return r.Node == ps.cfg.Self || p != nil && p.known && p.inc.Disk == r.Disk && p.heard > since
	}
}

// mostAreThere says that a group's campaign may be decided. One that cannot be ends with
// a question, and takes no turn from those that can.
func (ps *peerSet) mostAreThere(m *member) bool {
	g := m.r.Group()
	return g.GoesOnWithout(0, func(r model.Replica) bool {
		p := ps.get(r.Node)
		return p == nil || !p.down
	})
}

// probe implements reconcile.Probe. The metadata leader exchanges heartbeats with every node.
func (p *placement) probe(n *model.Node) (up, full bool) {
	s := p.s
	peer := s.peers.get(n.ID)
	if peer == nil {
		return n.ID == s.cfg.Self, s.diskLow
	}
	heard, limit := peer.heard, max(silenceLimit, 4*s.cfg.Timing.Election)
	if n.Health == model.NodeUp {
		heard = max(heard, s.Replica(model.MetaGroup).LeadsSince()) // a new leader has to listen first
	} else if !peer.known {
		return false, false
	}
	return !peer.down && !peer.stopping && s.heard.Sub(heard) < limit, peer.diskLow || s.avoids(n.ID)
}

// lowDisk says that a node's disk is nearly full, as far as is known here.
func (s *Shard) lowDisk(n model.NodeID) bool {
	if n == s.cfg.Self {
		return s.diskLow
	}
	p := s.peers.get(n)
	return p != nil && p.diskLow && s.peers.reachable(p)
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
