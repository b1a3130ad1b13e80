package core

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core", map[string]fixtures.Codec{
		"checkpoint":   fixtures.Wire[checkpointState],
		"damage":       fixtures.Wire[damagePlaces],
		"definition":   fixtures.Wire[definition],
		"lives":        fixtures.Wire[lives],
		"packet":       recodePacket,
		"record parts": recodeParts,
	})
}

// goldenParts is the payloads of the journal records of type RecordPart that make up one record.
type goldenParts [][]byte

// Code implements wire.Coder.
func (p *goldenParts) Code(c *wire.Codec) { wire.Slice(c, (*[][]byte)(p), (*wire.Codec).Bytes) }

// recodeParts joins the parts as a recovery does, and encodes their headers again.
func recodeParts(data []byte) (any, []byte, error) {
	var parts, again goldenParts
	if err := wire.Decode(data, &parts); err != nil {
		return nil, nil, err
	}
	var partial partialRecord
	var whole *JournalRecord
	for _, part := range parts {
		var err error
		whole, err = partial.add(&JournalRecord{Type: RecordPart, Payload: wire.Pieces{part}})
		if err != nil {
			return nil, nil, err
		}
		var header partHeader
		c := wire.Codec{Buf: part, Decoding: true}
		header.Code(&c)
		again = append(again, append(wire.Encode(&header), c.Buf...))
	}
	if whole == nil {
		return nil, nil, wire.ErrShort
	}
	return struct {
		Type    RecordType
		Payload []byte
	}{whole.Type, whole.Payload.Join()}, wire.Encode(&again), nil
}

// goldenPacket is a packet with one item. The item's kind decides which fields are set.
type goldenPacket struct {
	header  header
	kind    uint8
	hello   hello
	group   model.GroupID
	raft    replica.Message
	ask     uint64
	err     *model.Error
	body    []byte
	life    life
	version uint64
	piece   link.Piece
	ack     link.PieceAck
	beat    liveness.Heartbeat
	claims  []liveness.Claim
}

// Code spells out the released layout of each item.
func (p *goldenPacket) Code(c *wire.Codec) {
	p.header.Code(c)
	wire.Uint(c, &p.kind)
	switch p.kind {
	case itemHello:
		p.hello.Code(c)
	case itemRaft:
		wire.Uint(c, &p.group)
		p.raft.Code(c)
	case itemRequest:
		wire.Uint(c, &p.ask)
		wire.Uint(c, &p.group)
		c.Bytes(&p.body)
	case itemResponse:
		wire.Uint(c, &p.ask)
		call.CodeError(c, &p.err)
		c.Bytes(&p.body)
	case itemCancel:
		wire.Uint(c, &p.ask)
	case itemSetBack:
		p.life.Code(c)
	case itemRemoved:
		wire.Uint(c, &p.version)
	case itemPiece:
		p.piece.Code(c)
	case itemPieceAck:
		p.ack.Code(c)
	case itemHeartbeat:
		p.beat.Code(c)
	case itemFollowed, itemReleased:
		liveness.CodeClaims(c, &p.claims)
	}
}

// recodePacket decodes a packet and encodes it again. Items whose layout is part of a
// Shard method are encoded by that method.
func recodePacket(data []byte) (any, []byte, error) {
	var p goldenPacket
	var message call.Request
	_, err := DecodePacket(data)
	if err == nil {
		body, _ := wire.Unseal(data)
		err = wire.Decode(body, &p)
	}
	if err == nil && p.body != nil {
		message, err = call.Decode(p.body)
	}
	if err != nil {
		return nil, nil, err
	}
	to := &peer{node: model.Node{ID: "n2"}, inc: p.header.to}
	for on := range lanes {
		to.link.out[on].Buf = wire.Encode(&p.header)
	}
	s := New(Config{Self: "n1"})
	s.peers.all = []*peer{to}
	switch p.kind {
	case itemRaft:
		s.peers.putRaft(to, p.group, p.raft.Message)
	case itemRequest:
		s.ask("n2", p.ask, p.group, message)
	case itemResponse:
		s.peers.respond("n2", p.ask, message, p.err)
	case itemCancel:
		gateHost{s}.Withdraw("n2", p.ask)
	default:
		to.link.out[dataLane].Buf = wire.Encode(&p)
	}
	if to.link.out[controlLane].Len() > len(wire.Encode(&p.header)) {
		return &p, to.link.out[controlLane].Sealed().Join(), nil
	}
	return &p, to.link.out[dataLane].Sealed().Join(), nil
}
