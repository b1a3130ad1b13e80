package link

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxMessageBytes is the size of the largest message.
const MaxMessageBytes = 4 << 30

// Piece is a part of an encoded raft message.
type Piece struct {
	Group         model.GroupID
	ID            uint64 // rises with each message of a sending process
	Total, Offset uint64 // bytes
	Data          []byte
}

// Code implements wire.Coder.
func (p *Piece) Code(c *wire.Codec) {
	wire.Uint(c, &p.Group)
	wire.Uint(c, &p.ID)
	wire.Uint(c, &p.Total)
	wire.Uint(c, &p.Offset)
	c.Bytes(&p.Data)
	fits := p.Total <= MaxMessageBytes && p.Offset < p.Total && uint64(len(p.Data)) <= p.Total-p.Offset
	if c.Decoding && (!fits || len(p.Data) == 0) {
		c.Fail(fmt.Errorf("a piece has %d bytes at offset %d of %d", len(p.Data), p.Offset, p.Total))
	}
}

// Decline returns the answer that ends the transfer of a message that nobody would read.
func (p *Piece) Decline() PieceAck { return PieceAck{ID: p.ID, Offset: p.Offset, Held: p.Total} }

// PieceAck answers a piece.
type PieceAck struct {
	ID, Offset uint64 // of the piece
	Held       uint64 // bytes from the start of the message
}

// Code implements wire.Coder.
func (a *PieceAck) Code(c *wire.Codec) {
	wire.Uint(c, &a.ID)
	wire.Uint(c, &a.Offset)
	wire.Uint(c, &a.Held)
}
