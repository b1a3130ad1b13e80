package link

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// The code in pieces*.go sends raft messages that are too large for one packet.
//
// A node sends a peer one message at a time, and one piece of it at a time. The peer answers each piece with
// the number of bytes that it holds, and the next piece starts there. A lost piece or answer therefore costs
// one piece, a broken connection loses no progress, and other traffic waits behind at most one piece.
//
//	piece  group | message ID | total bytes | offset | data
//	ack    message ID | offset of the piece that it answers | bytes held
//
// Pieces stay in memory. After a crash of either node, raft sends the message again.
//
// The caller's duties:
//   - Send what Sender.Next returns, and call it after each Ack and about once a second.
//   - Answer each piece with the Ack of Receiver.Take or Piece.Decline, and call Receiver.Expire as often.
//   - Replace both with zero values when the peer restarts.
//
// Invariants:
//   - A Sender holds at most one message per raft group, and a Receiver at most one message.
//   - A Receiver returns a message at most once, and only with all of its bytes in order.
//
// The split is below raft, and not in a protocol for snapshots alone, because the entry that restores a catalog is
// large too. The limits on topics and subscriptions multiply to more than a packet.

const (
	// An unanswered piece is repeated after a pause that doubles.
	minPause, maxPause = 200 * time.Millisecond, 2 * time.Second
	// giveUpAfter is how long a sender keeps its messages for a peer that answers nothing.
	giveUpAfter = 30 * time.Second
	// installRate is a low estimate of the bytes per second at which a peer decodes and stores a message.
	installRate = 16 << 20
)

// PiecePurpose is equal for the messages of a group that can stand in for each other.
type PiecePurpose struct {
	To, Term uint64
	Index    uint64 // before an append's first entry; 0 for a snapshot
}

// LargeMessage is an encoded raft message.
type LargeMessage struct {
	ID         uint64
	Group      model.GroupID
	Purpose    PiecePurpose
	Data       []byte
	PieceBytes int
}

// PieceSender holds the messages for one peer. The zero value is idle.
type PieceSender struct {
	queue  []LargeMessage // by ID; the first is being sent
	flight flight

	// The peer installs the last message until then, and raft gets no response before.
	lastGroup   model.GroupID
	installedAt model.Mono
}

// flight is the state of the piece that is being sent.
type flight struct {
	offset            uint64
	pause             time.Duration // 0: the piece was not sent yet
	retryAt, giveUpAt model.Mono
	mark              uint64 // for inTransit
}

// Len returns the number of messages that the peer does not have yet.
func (s *PieceSender) Len() int { return len(s.queue) }

// Has reports whether a message with that purpose is queued. Replacing it would lose its progress.
func (s *PieceSender) Has(g model.GroupID, purpose PiecePurpose) bool {
	i := s.find(g)
	return i >= 0 && s.queue[i].Purpose == purpose
}

func (s *PieceSender) find(g model.GroupID) int {
	return slices.IndexFunc(s.queue, func(m LargeMessage) bool { return m.Group == g })
}

// Add queues a message in place of the group's previous one. Its ID must be the highest so far.
func (s *PieceSender) Add(m LargeMessage) {
	if i := s.find(m.Group); i >= 0 {
		s.remove(i)
	}
	s.queue = append(s.queue, m)
}

func (s *PieceSender) remove(i int) {
	s.queue = slices.Delete(s.queue, i, i+1)
	if i == 0 {
		s.flight = flight{}
	}
}

// Pending reports whether a group's message is on its way, or the peer may still be installing it.
func (s *PieceSender) Pending(now model.Mono, g model.GroupID) bool {
	isInstalling := g == s.lastGroup && now < s.installedAt
	return isInstalling || s.find(g) >= 0
}

// Next returns the piece to send now, if one is due, and whether it was sent before. inTransit reports whether
// the data that was sent before its first call with a mark may still arrive.
func (s *PieceSender) Next(now model.Mono, inTransit func(mark *uint64) bool) (p Piece, due, repeated bool) {
	f := &s.flight
	if len(s.queue) == 0 || now < f.retryAt {
		return Piece{}, false, false
	}
	repeated = f.pause > 0
	switch {
	case !repeated:
		f.giveUpAt = now.Add(giveUpAfter)
	case inTransit(&f.mark):
		return Piece{}, false, false
	case now >= f.giveUpAt:
		*s = PieceSender{}
		return Piece{}, false, false
	}
	f.pause = min(max(2*f.pause, minPause), maxPause)
	f.retryAt = now.Add(f.pause)
	f.mark = 0
	m := &s.queue[0]
	rest := m.Data[f.offset:]
	return Piece{
		Group:  m.Group,
		ID:     m.ID,
		Total:  uint64(len(m.Data)),
		Offset: f.offset,
		Data:   rest[:min(len(rest), m.PieceBytes)],
	}, true, repeated
}

// Ack takes the peer's answer. The peer holds less than before if it has expired the message.
func (s *PieceSender) Ack(now model.Mono, a PieceAck) {
	isCurrent := len(s.queue) > 0 && a.ID == s.queue[0].ID && a.Offset == s.flight.offset
	if !isCurrent || a.Held == a.Offset {
		return
	}
	m := &s.queue[0]
	if a.Held < uint64(len(m.Data)) {
		s.flight = flight{offset: a.Held}
		return
	}
	s.lastGroup = m.Group
	s.installedAt = now.Add(time.Duration(len(m.Data)) * time.Second / installRate)
	s.remove(0)
}
