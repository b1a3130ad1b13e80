package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file connects core/internal/liveness to packets and replicas.

// RepeatHeartbeats asks the host to keep this node alive for its peers while a step takes long or must wait. From
// another thread, it sends the packets of Build once per Interval, until the next such effect and for at most Limit.
// A host may ignore it.
type RepeatHeartbeats struct {
	Interval, Limit time.Duration
	// Build takes the time since the effect. It touches no state of the shard.
	Build func(elapsed time.Duration) []Send
}

func (RepeatHeartbeats) effect() {}

// heartbeats is this node's side of the exchange with all peers.
type heartbeats struct {
	*env
	s         *Shard
	claims    liveness.Claims
	checkAt   model.Mono // when a peer's state may change
	checkedAt model.Mono
	sentAt    model.Mono // 0: never
	stalls    liveness.Stalls
	reporter  liveness.Reporter
}

var _ liveness.View = (*heartbeats)(nil)

// isExchanging is false until the node is in a cluster. It sends no heartbeats and no probes before, and only the
// responses to its hellos confirm its peers.
func (h *heartbeats) isExchanging() bool {
	return h.s.upgrader.upgrade.Directory().InUse >= compat.Floor
}

// Supports implements liveness.View.
func (h *heartbeats) Supports(r model.Replica) bool { return h.s.peers.supports(r) }

// Handled implements liveness.View.
func (h *heartbeats) Handled(n model.NodeID) model.Mono {
	if p := h.s.peers.get(n); p != nil {
		return p.liveness.Handled()
	}
	return 0
}

func (h *heartbeats) timing() liveness.Timing {
	t := liveness.Timing{Interval: h.cfg.Timing.Heartbeat, Timeout: h.cfg.Timing.Election}
	t.Probes = h.isExchanging()
	t.ConfirmTimeout = 2 * t.Timeout
	if !h.isExchanging() {
		t.ConfirmTimeout = 10 * t.Timeout // the response to a hello waits for the peer's event loop
	}
	return t
}

// update changes a peer's state, and has the replicas act on the result.
func (h *heartbeats) update(p *peer, change func(*liveness.Peer)) {
	wasLive := p.isLive()
	wasStalled := p.liveness.IsStalled()
	change(&p.liveness)
	if p.liveness.IsStalled() != wasStalled {
		h.stallChanged(p)
	}
	if p.isLive() == wasLive {
		return
	}
	for _, m := range h.s.members {
		if m.r.SharesWith(p.node.ID) {
			h.s.leaders.wake(m)
			h.s.runQueue.plan(m)
		}
	}
}

func (h *heartbeats) heard(p *peer) {
	h.update(p, func(l *liveness.Peer) { l.Heard(h.now.Mono, h.timing()) })
}

func (h *heartbeats) confirm(p *peer) {
	h.update(p, func(l *liveness.Peer) { l.Confirm(h.now.Mono, h.timing()) })
}

// check applies the timeouts. A node that is on time does so at least once per interval.
func (h *heartbeats) check() {
	now, t := h.s.heard, h.timing()
	absent := now.Sub(h.checkedAt) - 2*t.Interval
	h.checkedAt = now
	h.checkAt = model.Never
	for _, p := range h.s.peers.all {
		if absent > 0 {
			p.liveness.Excuse(now, t, absent)
		}
		h.update(p, func(l *liveness.Peer) { l.Check(now, t, h.claims.Shares(p.node.ID)) })
		h.checkAt = min(h.checkAt, p.liveness.Deadline())
	}
}

// isOverdue reports whether the timer is stuck behind other events, so that any step must send the heartbeats.
func (h *heartbeats) isOverdue() bool { return h.now.Mono.Sub(h.sentAt) >= h.cfg.Timing.Heartbeat*5/4 }

// heartbeatPacket can be encoded again later, with that time in its header.
type heartbeatPacket struct {
	to     model.NodeID
	header header
	items  []byte
}

func encodeHeartbeats(packets []heartbeatPacket, elapsed time.Duration) []Send {
	sends := make([]Send, len(packets))
	for i, p := range packets {
		c := wire.Codec{Buf: make([]byte, 0, 96+len(p.items))}
		p.header.wall += model.Wall(elapsed)
		p.header.Code(&c)
		c.Buf = append(c.Buf, p.items...)
		sends[i] = Send{To: p.to, Data: c.Sealed(), Control: true, Heartbeat: true}
	}
	return sends
}

func (h *heartbeats) send() {
	if h.sentAt != 0 {
		h.stalls.Observe(h.now.Mono.Sub(h.sentAt), h.timing())
	}
	h.sentAt = h.now.Mono
	var packets []heartbeatPacket
	for _, p := range h.s.peers.all {
		if beat, due := p.liveness.Heartbeat(h.now.Mono); due && p.inc.Boot != 0 {
			packets = append(packets, h.packet(p, beat))
		}
	}
	for _, send := range encodeHeartbeats(packets, 0) {
		h.emit(send)
	}
	h.emit(RepeatHeartbeats{Interval: h.cfg.Timing.Heartbeat, Limit: h.stalls.Limit(),
		Build: func(elapsed time.Duration) []Send { return encodeHeartbeats(packets, elapsed) }})
}

func (h *heartbeats) packet(p *peer, beat liveness.Heartbeat) heartbeatPacket {
	var items wire.Codec
	beat.Claims = h.claims.Digest(liveness.Side{Peer: p.node.ID, Led: true})
	if beat.Stalled {
		item(&items, itemStalledHeartbeat)
	} else {
		item(&items, itemHeartbeat)
	}
	beat.Code(&items)
	return heartbeatPacket{p.node.ID, h.s.header(p.inc), items.Buf}
}

func (h *heartbeats) receive(p *peer, beat liveness.Heartbeat) {
	isLatest := false
	h.update(p, func(l *liveness.Peer) { isLatest = l.Receive(h.now.Mono, h.timing(), beat) })
	// The followers of a node that is not live run their own timers, and its corrections might not get through.
	if !isLatest || !p.isLive() || !h.isExchanging() {
		return
	}
	followed := liveness.Side{Peer: p.node.ID}
	if p.liveness.NeedsList(h.now.Mono, h.timing(), beat.Claims, h.claims.Digest(followed)) {
		h.sendClaims(p, itemFollowed, h.claims.List(followed))
	}
}

// sendClaims uses the data lane, because a list can be long.
func (h *heartbeats) sendClaims(p *peer, kind uint8, list []liveness.Claim) {
	if c := h.s.peers.to(p, dataLane); c != nil {
		item(c, kind)
		liveness.CodeClaims(c, &list)
	}
}

// compare corrects the list of groups in which a peer follows this node.
func (h *heartbeats) compare(p *peer, followed []liveness.Claim) {
	released, forgotten := h.claims.Compare(p.node.ID, followed)
	if len(released) > 0 && h.isExchanging() {
		h.sendClaims(p, itemReleased, released)
	}
	for _, claim := range forgotten {
		h.cfg.Probe.Hit(probe.FollowerReminded)
		h.s.byGroup[claim.Group].r.Remind(claim.Follower)
	}
}

func (h *heartbeats) release(p *peer, released []liveness.Claim) {
	for _, claim := range released {
		m := h.s.byGroup[claim.Group]
		if m == nil || m.r.Self() != claim.Follower {
			continue
		}
		if leader, known := m.r.LeaderNode(); known && leader == p.node.ID {
			h.cfg.Probe.Hit(probe.ClaimReleased)
			m.r.Release(claim.Term)
		}
	}
}

// leaderPeer returns the other node that leads a group, or nil.
func (h *heartbeats) leaderPeer(m *member) *peer {
	if node, known := m.r.LeaderNode(); known && !m.r.IsLeader() {
		return h.s.peers.get(node)
	}
	return nil
}

// electionDeadline returns when a replica needs a tick. While its leader's node is live, the node's timer
// stands in for the replica's own.
func (h *heartbeats) electionDeadline(m *member) model.Mono {
	if h.leaderPeer(m).isLive() {
		return m.r.VouchedDeadline()
	}
	return m.r.Deadline()
}

// leaderHeard returns the last moment for which the leader's node stands in for contact with the leader, or 0.
func (h *heartbeats) leaderHeard(m *member) model.Mono {
	switch p := h.leaderPeer(m); {
	case p == nil:
		return 0
	case p.isLive():
		return h.now.Mono
	default:
		return p.liveness.LiveUntil().Add(-h.cfg.Timing.Election)
	}
}
