package link

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestSealMatchesTheCodec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fast, plain := wire.NewSplit(), wire.NewSplit()
		for range rapid.IntRange(0, 3).Draw(t, "fields") {
			payload := bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")}, 4000+rapid.IntRange(0, 1<<20).Draw(t, "size"))
			whole := batch.Encode([]batch.Message{{Payload: payload}}, batch.Options{})
			fields := [][]byte{whole, payload, whole[:len(whole)-1], bytes.Repeat(whole, 2), nil}
			field := fields[rapid.IntRange(0, len(fields)-1).Draw(t, "kind")]
			fast.Bytes(&field)
			plain.Bytes(&field)
		}
		if !bytes.Equal(Seal(&fast).Join(), plain.Sealed().Join()) {
			t.Fatal("the packets differ")
		}
	})
}

func TestBatchCorruptedInMemoryFailsThePacketChecksum(t *testing.T) {
	field := []byte(batch.Encode([]batch.Message{{Payload: make([]byte, 8000)}}, batch.Options{}))
	field[5000]++
	c := wire.NewSplit()
	c.Bytes(&field)
	if _, ok := wire.Unseal(Seal(&c).Join()); ok {
		t.Fatal("a follower would accept the batch")
	}
}
