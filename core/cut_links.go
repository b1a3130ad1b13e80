package core

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file connects the probes and the reports of core/internal/liveness to packets. A stalled link is treated as a
// cut one. The nodes at both ends of a cut link have a handicap, so their groups move to nodes that all can reach.

var probePadding = make([]byte, liveness.ProbeBytes)

// checkLinks runs once per beat.
func (h *heartbeats) checkLinks() {
	if h.s.Catalog() == nil {
		return
	}
	var present liveness.Report
	isDisputed := false
	for _, p := range h.s.peers.all {
		h.sendProbes(p)
		isUnreached := !h.reaches(p) && h.s.inCatalog(p.node.ID)
		h.observeLink(p, isUnreached && h.othersReach(p))
		if isUnreached {
			present.Unreached = append(present.Unreached, p.node.ID)
		}
		if p.cut.IsCut() {
			present.Cut = append(present.Cut, p.node.ID)
		}
		isDisputed = isDisputed || p.cut.IsDisputed()
	}
	h.reporter.Update(h.now.Mono, present, isDisputed)
	for _, p := range h.s.peers.all {
		h.sendReport(p)
	}
}

// reaches reports whether a peer is a live member. One that has lost its data directory sends no heartbeats, and would
// look live only to the nodes that do not watch it.
func (h *heartbeats) reaches(p *peer) bool {
	isForeign := p.cluster != 0 && p.cluster != h.s.founding.Cluster
	return p.isLive() && h.s.peers.reachable(p) && !p.empty && !isForeign
}

func (h *heartbeats) othersReach(p *peer) bool {
	return slices.ContainsFunc(h.s.peers.all, func(other *peer) bool {
		return other != p && other.isLive() && other.cut.Reaches(h.now.Mono, p.node.ID)
	})
}

func (h *heartbeats) observeLink(p *peer, onlyOthersReach bool) {
	wasCut := p.cut.IsCut()
	p.cut.Observe(h.cfg.Timing.Heartbeat, onlyOthersReach)
	switch {
	case p.cut.IsCut() && !wasCut:
		h.cfg.Probe.Hit(probe.LinkCut)
		h.note("this node cannot reach node %s, although other nodes can: check the network between the two; "+
			"until then, both avoid leadership", p.node.ID)
	case wasCut && !p.cut.IsCut() && h.reaches(p):
		h.info("the link to node %s works again", p.node.ID)
	}
}

func (h *heartbeats) sendReport(p *peer) {
	if !h.reaches(p) || !h.reporter.Send(h.now.Mono, &p.cut) {
		return
	}
	if c := h.s.peers.to(p, controlLane); c != nil {
		item(c, itemLinks)
		h.reporter.Code(c)
	}
}

func (h *heartbeats) receiveReport(p *peer, report liveness.Report) {
	p.cut.Receive(h.now.Mono, report)
	for _, n := range report.Unreached {
		h.s.peers.responsive(h.s.peers.get(n)) // this node may not have watched it so far
	}
}

func (h *heartbeats) sendProbes(p *peer) {
	var due [lanes]bool
	h.update(p, func(l *liveness.Peer) { due = l.Probe(h.now.Mono, h.timing()) })
	for on := range lanes {
		if !due[on] {
			continue
		}
		if c := h.s.peers.to(p, on); c != nil {
			item(c, itemProbe)
			codeProbe(c, &on, new(probePadding))
		}
	}
}

// codeProbe codes a probe, or its acknowledgement, which has no padding.
func codeProbe(c *wire.Codec, on *lane, padding *[]byte) {
	wire.Uint(c, on)
	c.Bytes(padding)
	*on = min(*on, lanes-1)
}

// acknowledgeProbe uses the control lane, because this node's data may be slow.
func (h *heartbeats) acknowledgeProbe(p *peer, on lane) {
	if c := h.s.peers.to(p, controlLane); c != nil {
		item(c, itemProbeAck)
		codeProbe(c, &on, new([]byte))
	}
}

func (h *heartbeats) stallChanged(p *peer) {
	switch {
	case p.liveness.IsStalled():
		h.cfg.Probe.Hit(probe.LinkStalled)
		h.logError("node %s counts as unreachable: %s", p.node.ID, stalledSign)
		h.s.abandonTraffic(p.node.ID)
	case p.isLive(): // otherwise it has restarted, which proves nothing
		h.info("packets of all sizes get to node %s again", p.node.ID)
	}
}

// doubtFollowers tests the links of a leader that cannot commit. It loses its quorum if they fail.
func (h *heartbeats) doubtFollowers(m *member) {
	for _, r := range m.r.Group().Replicas {
		if p := h.s.peers.get(r.Node); p.isLive() && !r.Learner {
			p.liveness.Doubt(h.now.Mono)
		}
	}
}

// cutFrom returns the nodes to which a node's links are cut, as far as this node knows.
func (h *heartbeats) cutFrom(n model.NodeID) []model.NodeID {
	if n == h.cfg.Self {
		return h.reporter.Cut
	}
	if p := h.s.peers.get(n); p != nil {
		return p.cut.CutFrom(h.now.Mono)
	}
	return nil
}

// CutLinks implements gateway.Host.
func (h gateHost) CutLinks() (links []call.Link) {
	for _, n := range h.Catalog().Nodes() {
		for _, other := range h.s.heartbeats.cutFrom(n.ID) {
			links = append(links, call.Link{A: min(n.ID, other), B: max(n.ID, other)})
		}
	}
	slices.SortFunc(links, func(x, y call.Link) int { return cmp.Or(compare(x.A, y.A), compare(x.B, y.B)) })
	return slices.Compact(links)
}
