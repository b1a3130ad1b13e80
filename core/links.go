package core

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A node sends two ordered streams of packets to each peer. Entries, snapshots and large calls are
// data. Everything else is control traffic, which the transport keeps from waiting behind data.
// Timeouts that cover a transfer of data are extended for as long as the link is only slow.

// lane selects one of the two streams.
type lane = liveness.Lane

const (
	dataLane    = liveness.DataLane
	controlLane = liveness.ControlLane
	lanes       = liveness.Lanes
)

const (
	// controlBytes is the size from which a request or response is data.
	controlBytes = 2 << 10
	// probeAsk marks the IDs of link probes. A probe is a request to group 0, which does not exist,
	// so every release responds with an error at once.
	probeAsk = copyAsk | 1<<61
)

// BulkBytes is the size from which batches and journal records are throttled before smaller ones,
// so that bulk publishers cannot lock out the others.
const BulkBytes = 64 << 10

// peerLink is the traffic to one peer.
type peerLink struct {
	link.Link
	out     [lanes]wire.Codec // the packets being assembled
	backlog link.Window       // all data
	delay   link.Delay

	sender   link.PieceSender
	receiver link.PieceReceiver

	statusAt model.Mono // when the peer's status was last taken from a header
	stopMark link.Mark  // taken when this node began to stop
}

// raftLane keeps appends without entries behind those with entries, or the follower would reject them.
func raftLane(m *pb.Message) lane {
	if t := m.GetType(); t == pb.MsgApp || t == pb.MsgSnap {
		return dataLane
	}
	return controlLane
}

// callLane is the lane of a request or response. Appends stay in order whatever their size.
func callLane(ask uint64, c any, size int) lane {
	if _, isAppend := c.(*call.Append); isAppend || size >= controlBytes || ask&copyAsk != 0 {
		return dataLane
	}
	return controlLane
}

// outdatedStatus reports whether a packet was overtaken by the one that the peer's status is from.
// A wall clock that was set back looks the same, but only until the next packet after a pause.
func (ps *peerSet) outdatedStatus(p *peer, h *header) bool {
	return h.wall < p.wall && p.link.statusAt > 0 && ps.now.Mono.Sub(p.link.statusAt) < ps.cfg.Timing.Election
}

// flushLink sends a peer's packets, and a probe after the data if one is due.
func (ps *peerSet) flushLink(p *peer) {
	ps.advancePieces(p)
	l := &p.link
	for on := range lanes {
		if l.out[on].Len() > 0 {
			ps.putNotices(p, on, model.Never)
		}
	}
	ps.sendPacket(p, dataLane)
	l.backlog.Advance(&l.Link, ps.cfg.Limits.InflightBytes/4)
	p.reads.sent.Advance(&l.Link, ps.cfg.Limits.InflightBytes/4)
	if !ps.isUp(p) {
		l.Reset()
	}
	if number, due := l.NextProbe(ps.now.Mono); due {
		ps.request(p, probeAsk|uint64(number), 0, &call.Barrier{})
		ps.sendPacket(p, dataLane)
	}
	ps.sendPacket(p, controlLane)
}

// inTransit reports whether data to or from a responsive node may still arrive. The first call for
// a transfer, with *mark at 0, sets the position from which later data is not waited for.
func (ps *peerSet) inTransit(node model.NodeID, mark *uint64) bool {
	p := ps.get(node)
	if p == nil {
		return false
	}
	if *mark == 0 {
		*mark = uint64(p.link.Mark())
	}
	return !p.link.Drained(link.Mark(*mark)) && ps.responsive(p)
}

// congested reports whether the link to a peer has no room for a batch of the given size. Small
// batches have more room, so that bulk publishers cannot lock out the others.
func (ps *peerSet) congested(p *peer, size int) bool {
	windows := 2
	if size < BulkBytes {
		windows = 3
	}
	return p != nil && p.link.backlog.Bytes() >= windows*ps.cfg.Limits.InflightBytes
}

// linkRoom throttles a batch if the group has no quorum without a congested link.
func (ps *peerSet) linkRoom(m *member, size int) *model.Error {
	g := m.r.Group()
	for _, r := range g.Replicas {
		if ps.congested(ps.get(r.Node), size) && !g.GoesOnWithout(0, func(r model.Replica) bool {
			p := ps.get(r.Node)
			return p == nil || (ps.isUp(p) && !ps.congested(p, size))
		}) {
			return ps.linkThrottled(r.Node)
		}
	}
	return nil
}

func (ps *peerSet) linkThrottled(to model.NodeID) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryHint,
		"node %s sends data faster than node %s receives it; retry later", ps.cfg.Self, to)
}
