package pubsub

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestAckIDDetectsDamage(t *testing.T) {
	codec := newAckIDCodec("a")
	last := call.PartitionOffset{Partition: model.MaxPartitions - 1, Offset: math.MaxUint64}
	for _, id := range []ackID{{}, {last, math.MaxUint64, math.MaxUint64}} {
		text := codec.format(id)
		if got, ok := codec.parse(text); !ok || got != id {
			t.Errorf("%q parses as %v, %t; want %v", text, got, ok, id)
		}
		for i := range text {
			for _, damaged := range []string{text[:i], text[:i] + string(text[i]^1) + text[i+1:], text + text[i:]} {
				if _, ok := codec.parse(damaged); ok {
					t.Errorf("%q, a damaged %q, is accepted", damaged, text)
				}
			}
		}
	}
}

func FuzzAckID(f *testing.F) {
	f.Add([]byte{ackIDVersion, 1, 2, 3, 4})
	f.Add([]byte{ackIDVersion, 0xff, 0xff, 0xff, 0xff, 0x7f, 2, 3, 4})
	f.Add([]byte{ackIDVersion, 0x80})
	f.Add([]byte(newAckIDCodec("a").format(ackID{delivery: 7})))
	f.Fuzz(func(t *testing.T, data []byte) {
		codec := newAckIDCodec("a")
		// A valid checksum lets the input reach the fields.
		summed := binary.BigEndian.AppendUint32(data[:len(data):len(data)], crc32.Update(codec.seed, castagnoli, data))
		for _, text := range []string{string(data), ackIDEncoding.EncodeToString(summed)} {
			id, ok := codec.parse(text)
			if !ok {
				continue
			}
			if again, ok := codec.parse(codec.format(id)); !ok || again != id {
				t.Errorf("%q parses as %v, which does not survive a round trip", text, id)
			}
			if _, ok := newAckIDCodec("b").parse(text); ok {
				t.Errorf("%q is valid for two subscriptions", text)
			}
		}
	})
}
