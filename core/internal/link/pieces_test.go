package link

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func lost(*uint64) bool { return false }

func message(id uint64, g model.GroupID, text string) LargeMessage {
	return LargeMessage{ID: id, Group: g, Purpose: PiecePurpose{Term: id}, Data: []byte(text), PieceBytes: 3}
}

// takeAny removes a random element, or leaves it in the list as a duplicate.
func takeAny[T any](r *rand.Rand, list *[]T) T {
	i := r.IntN(len(*list))
	v := (*list)[i]
	if r.IntN(4) > 0 {
		*list = append((*list)[:i], (*list)[i+1:]...)
	}
	return v
}

func TestMessagesArriveOnceUnderLossDuplicationAndReordering(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var s PieceSender
		var receiver PieceReceiver
		s.Add(message(1, 1, "the first message"))
		s.Add(message(2, 2, "and the second one"))
		var pieces []Piece
		var acks []PieceAck
		var got []byte
		for now := model.Mono(0); s.Len() > 0; now = now.Add(100 * time.Millisecond) {
			if p, due, _ := s.Next(now, lost); due && r.IntN(5) > 0 {
				pieces = append(pieces, p)
			}
			if len(pieces) > 0 && r.IntN(2) == 0 {
				ack, whole := receiver.Take(now, new(takeAny(r, &pieces)))
				got = append(got, whole...)
				if r.IntN(5) > 0 {
					acks = append(acks, ack)
				}
			}
			if len(acks) > 0 && r.IntN(2) == 0 {
				s.Ack(now, takeAny(r, &acks))
			}
		}
		if string(got) != "the first messageand the second one" {
			t.Fatalf("seed %d: got %q", seed, got)
		}
	}
}

func TestATransferStartsAgainAfterTheReceiverHasExpiredIt(t *testing.T) {
	var s PieceSender
	var r PieceReceiver
	s.Add(message(1, 1, "seven b"))
	var got []byte
	sent := 0
	for ; s.Len() > 0; sent++ {
		if sent == 2 {
			r.Expire(model.Mono(expireAfter))
		}
		p, _, _ := s.Next(0, lost)
		ack, whole := r.Take(0, &p)
		got = append(got, whole...)
		s.Ack(0, ack)
	}
	if !bytes.Equal(got, []byte("seven b")) || sent != 6 {
		t.Errorf("got %q in %d pieces, want all of it in 6", got, sent)
	}
}

func TestASenderWaitsForASlowLinkAndGivesUpOnASilentPeer(t *testing.T) {
	var s PieceSender
	s.Add(message(1, 1, "old"))
	s.Add(message(2, 1, "new"))
	if p, _, _ := s.Next(0, lost); string(p.Data) != "new" || s.Len() != 1 || !s.Has(1, PiecePurpose{Term: 2}) {
		t.Fatalf("got %q of %d messages, want only the group's newest", p.Data, s.Len())
	}
	late := model.Mono(giveUpAfter)
	if _, due, _ := s.Next(late, func(*uint64) bool { return true }); due || !s.Pending(late, 1) {
		t.Error("a piece that is in transit was repeated or abandoned")
	}
	if _, due, _ := s.Next(late, lost); due || s.Pending(late, 1) {
		t.Error("the message for a silent peer is kept")
	}
}

func TestAPieceOutsideItsMessageDoesNotDecode(t *testing.T) {
	data := []byte("ab")
	for _, p := range []Piece{
		{Total: 2}, {Total: 1, Data: data}, {Total: 4, Offset: 3, Data: data}, {Total: MaxMessageBytes + 1, Data: data},
	} {
		if wire.Decode(wire.Encode(&p), &Piece{}) == nil {
			t.Errorf("%+v decodes", p)
		}
	}
}
