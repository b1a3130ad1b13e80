package state

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// Every message is in one of several batches, which are repeated unchanged until they succeed.
func TestRepeatedAcksAlwaysMakeProgress(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const messages = 40
		limit := rapid.IntRange(0, 5).Draw(t, "limit")
		keyed := rapid.Bool().Draw(t, "keyed")
		p := &Partition{frontier: messages, leases: lease.NewTable(keyed)}
		var keys []uint32
		batches := make([]Intervals, rapid.IntRange(1, 6).Draw(t, "batches"))
		for offset := range model.Offset(messages) {
			batches[rapid.IntRange(0, len(batches)-1).Draw(t, "batch")].AddOne(offset)
			if keyed {
				keys = append(keys, rapid.Uint32Range(1, 8).Draw(t, "key"))
				p.leases.Track(offset, keys[offset])
			}
		}
		for len(batches) > 0 {
			before := p.cursor
			batches = slices.DeleteFunc(batches, func(batch Intervals) bool { return checkedAck(t, p, batch, limit, keys) })
			if len(batches) > 0 && p.cursor == before {
				t.Fatalf("the cursor stays at %d, with %v acked and %v refused", p.cursor, p.acked, batches)
			}
		}
		if p.cursor != messages {
			t.Fatalf("every ack succeeded, but the cursor is %d", p.cursor)
		}
	})
}

// checkedAck applies a batch, checks the result, and reports whether the ack succeeded.
// keys has the key of each offset, or is nil without key order.
func checkedAck(t *rapid.T, p *Partition, batch Intervals, limit int, keys []uint32) bool {
	before := Partition{cursor: p.cursor, acked: slices.Clone(p.acked)}
	whole := Partition{cursor: p.cursor, acked: slices.Clone(p.acked)}
	fitsWhole := whole.ackAllOrNothing(AckItem{Ahead: batch}, limit) == nil

	err := p.ackWhatFits(AckItem{Ahead: batch}, limit, keys != nil)

	if len(p.acked) > limit {
		t.Fatalf("%v has more than %d ranges", p.acked, limit)
	}
	if fitsWhole && err != nil {
		t.Fatalf("%v fits, but: %v", batch, err)
	}
	complete, refusedKeys := true, map[uint32]bool{}
	for offset := range p.frontier {
		changed := p.IsAcked(offset) != before.IsAcked(offset)
		if changed && (!batch.Has(offset) || before.IsAcked(offset)) {
			t.Fatalf("the ack of %v changed offset %d", batch, offset)
		}
		if changed && keys != nil && refusedKeys[keys[offset]] {
			t.Fatalf("offset %d was accepted after an earlier message of its key was refused", offset)
		}
		if batch.Has(offset) && !p.IsAcked(offset) {
			complete = false
			if keys != nil {
				refusedKeys[keys[offset]] = true
			}
		}
	}
	if complete != (err == nil) {
		t.Fatalf("after the ack of %v, the cursor is %d and %v is acked, but the error is %v", batch, p.cursor, p.acked, err)
	}
	return complete
}
