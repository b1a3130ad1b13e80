package core

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file connects core/internal/link to the shard, and warns before a state outgrows its limit.

const (
	// wholeMessageBytes is the largest raft message that is sent whole. It is above the largest batch.
	wholeMessageBytes = 16 << 20
	// maxRaftMessageBytes is the largest one that can be sent in pieces.
	maxRaftMessageBytes = link.MaxMessageBytes - 64<<10
	// warnAtShare is the used share of a limit from which a node warns.
	warnAtShare = 0.75

	sizeWarningInterval = 10 * time.Minute
)

// sendLarge takes over a raft message that must not go into a packet as it is, and reports whether it did.
func (m *member) sendLarge(to model.Replica, msg *pb.Message) bool {
	s := m.s
	size := len(msg.GetSnapshot().GetData())
	for _, e := range msg.GetEntries() {
		size += len(e.GetData())
	}
	if size == 0 {
		return false
	}
	if int64(size) > maxRaftMessageBytes {
		if s.now.Mono >= m.sizeErrorAt {
			m.sizeErrorAt = s.now.Mono.Add(time.Minute)
			s.logError("cannot send %s to node %s: its %s exceed the limit of %s; delete subscriptions",
				m.text(), to.Node, sizeText(uint64(size)), sizeText(maxRaftMessageBytes))
		}
		return true
	}
	pieceBytes := packetBytes
	if size <= wholeMessageBytes {
		if !m.choosesPieces(msg) {
			return false
		}
		pieceBytes = size/2 + 16
	}
	s.peers.queuePieces(m.id, to, msg, pieceBytes)
	return true
}

// choosesPieces lets the simulator split the kinds of message that can be large.
func (m *member) choosesPieces(msg *pb.Message) bool {
	if msg.GetType() == pb.MsgSnap {
		return m.s.cfg.Choice.Rare(choice.SnapshotInPieces)
	}
	return m.id == model.MetaGroup && m.s.cfg.Choice.Rare(choice.AppendInPieces)
}

func (m *member) text() string { return model.GroupText(m.Catalog(), &m.g.group) }

// inTransit implements replica.Config.InTransit.
func (m *member) inTransit(node model.NodeID, mark *uint64) bool {
	if p := m.s.peers.get(node); p != nil && p.link.sender.Pending(m.s.now.Mono, m.id) {
		return true
	}
	return m.s.peers.inTransit(node, mark)
}

func (ps *peerSet) queuePieces(g model.GroupID, to model.Replica, msg *pb.Message, pieceBytes int) {
	p := ps.get(to.Node)
	purpose := link.PiecePurpose{To: msg.GetTo(), Term: msg.GetTerm(), Index: msg.GetIndex()}
	if p == nil || p.inc.Disk != to.Disk || p.link.sender.Has(g, purpose) {
		return
	}
	ps.lastLargeMessage++
	p.link.sender.Add(link.LargeMessage{
		ID:         ps.lastLargeMessage,
		Group:      g,
		Purpose:    purpose,
		Data:       wire.Encode(&replica.Message{Message: msg}),
		PieceBytes: pieceBytes,
	})
}

// advancePieces runs after every step. It needs no timer, because heartbeats and hellos cause enough steps.
func (ps *peerSet) advancePieces(p *peer) {
	p.link.receiver.Expire(ps.now.Mono)
	if p.link.sender.Len() == 0 {
		return
	}
	piece, due, repeated := p.link.sender.Next(ps.now.Mono, func(mark *uint64) bool {
		return ps.inTransit(p.node.ID, mark)
	})
	if !due {
		return
	}
	if repeated {
		ps.cfg.Probe.Hit(probe.PieceRepeated)
	}
	if c := ps.to(p, dataLane); c != nil {
		item(c, itemPiece)
		piece.Code(c)
		ps.piecesSent++
	}
}

func (s *Shard) takePiece(p *peer, piece *link.Piece) {
	ack := piece.Decline()
	var whole []byte
	if s.byGroup[piece.Group] != nil {
		ack, whole = p.link.receiver.Take(s.now.Mono, piece)
	}
	if c := s.peers.to(p, controlLane); c != nil {
		item(c, itemPieceAck)
		ack.Code(c)
	}
	if whole == nil {
		return
	}
	s.cfg.Probe.Hit(probe.PiecesJoined)
	var msg replica.Message
	if err := wire.Decode(whole, &msg); err != nil {
		s.peers.rejectNewer(p, err)
		return
	}
	s.takeRaft(p, piece.Group, msg)
}

// noteStateSize takes the size of a group's state at a checkpoint, which is that of its snapshot.
func (m *member) noteStateSize(bytes int) {
	s := m.s
	m.stateBytes = bytes
	if s.now.Mono < m.sizeWarningAt {
		return
	}
	if m.snapshotRoomUsed() >= warnAtShare {
		m.sizeWarningAt = s.now.Mono.Add(sizeWarningInterval)
		s.note("the state of %s has %s, and above %s it cannot be sent to a new or lagging replica; "+
			"delete subscriptions",
			m.text(), sizeText(uint64(bytes)), sizeText(maxRaftMessageBytes))
	} else if m.id == model.MetaGroup && s.meta.SubscriptionRoomUsed() >= warnAtShare {
		m.sizeWarningAt = s.now.Mono.Add(sizeWarningInterval)
		s.note("the filters and start offsets of subscriptions use %.0f%% of their limit, at which new ones are "+
			"refused; delete subscriptions or shorten filters", 100*s.meta.SubscriptionRoomUsed())
	}
}

func (m *member) snapshotRoomUsed() float64 {
	return float64(m.stateBytes) / maxRaftMessageBytes
}
