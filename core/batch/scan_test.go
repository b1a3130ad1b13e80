package batch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"
)

func TestScanVisitsItsRange(t *testing.T) {
	decode := func(_ Compression, packed []byte, _ int) ([]byte, error) { return s2.Decode(nil, packed) }
	rapid.Check(t, func(t *rapid.T) {
		v := drawStamped(t, rapid.SampledFrom([]Compression{None, S2}).Draw(t, "compression"))
		v.StampWith(0, 0, rapid.SampledFrom([]StampFlags{0, StampVerified}).Draw(t, "flags"))
		all, _ := v.Messages(decode)
		next := rapid.IntRange(0, len(all)).Draw(t, "first")
		end := rapid.IntRange(next, len(all)).Draw(t, "end")
		err := v.Scan(decode, next, end, func(i int, m *Message) bool {
			if i != next || !bytes.Equal(AppendMessage(nil, m), AppendMessage(nil, &all[i])) {
				t.Fatalf("got message %d, want %d: %+v", i, next, m)
			}
			next++
			return true
		})
		if err != nil || next != end {
			t.Fatalf("stopped at %d of %d: %v", next, end, err)
		}
	})
}

func TestWrongTableOfAVerifiedBatchIsAnError(t *testing.T) {
	v := Encode(slices.Repeat([]Message{{Payload: []byte("x")}}, 3), Options{})
	v.StampWith(0, 0, StampVerified)
	le.PutUint32(v[HeaderSize+4:], 1000)
	if v.Scan(nil, 1, 2, func(int, *Message) bool { return true }) == nil {
		t.Error("Scan succeeded")
	}
	if _, err := new(Slicer).Messages(v, 1, 2); err == nil {
		t.Error("the slicer succeeded")
	}
}
