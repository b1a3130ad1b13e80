package link

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// expireAfter is how long an incomplete message is kept without a new piece.
const expireAfter = 2 * giveUpAfter

// PieceReceiver assembles the messages of one peer. The zero value is idle.
type PieceReceiver struct {
	id, total uint64
	held      uint64      // bytes; it stays at total after the message was returned
	parts     wire.Pieces // of an incomplete message
	expireAt  model.Mono
}

// Take returns the answer to a piece, and the message if the piece completes it.
func (r *PieceReceiver) Take(now model.Mono, p *Piece) (_ PieceAck, message []byte) {
	if p.ID > r.id {
		*r = PieceReceiver{id: p.ID, total: p.Total}
	}
	if p.ID < r.id || p.Total != r.total {
		return p.Decline(), nil // the sender has moved on
	}
	if p.Offset == r.held {
		r.parts = append(r.parts, p.Data)
		r.held += uint64(len(p.Data))
		r.expireAt = now.Add(expireAfter)
		if r.held == r.total {
			message = r.parts.Join()
			r.parts = nil
		}
	}
	return PieceAck{ID: p.ID, Offset: p.Offset, Held: r.held}, message
}

// Expire releases a message that its sender has abandoned.
func (r *PieceReceiver) Expire(now model.Mono) {
	if r.parts != nil && now >= r.expireAt {
		r.parts = nil
		r.held = 0
	}
}
