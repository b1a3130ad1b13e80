package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"pgregory.net/rapid"
)

func TestAckAtTheRangeLimit(t *testing.T) {
	b := newBench(t, 1)
	b.machine().config.MaxAhead = 2
	d := b.pull("a", 0, 100)
	if r := b.single("a", d.Generation, 0, 3, 6); r.Err != nil {
		t.Fatal(r.Err)
	}
	// 0 is at the cursor and 7 extends a range. 10 needs a third range.
	r := b.single("a", d.Generation, 0, 10, 7, 0)
	if r.Err == nil || r.Err.Reason != model.ReasonThrottled || r.Err.RetryAfter <= 0 {
		t.Fatalf("the error is %v", r.Err)
	}
	b.failover() // the follower applies the same entries, whatever its own limit is
	if got := b.view().Partitions[0]; got.Cursor != 1 || got.Acked != 3 || r.Cursor != got.Cursor {
		t.Errorf("the partition is %+v and the result %+v; want cursor 1 and 3 acks", got, r)
	}
}

// The ack at the cursor releases held acks, which add ranges. That must not make it fail.
func TestHeldAcksDoNotBlockTheCursor(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
	b.machine().config.MaxAhead = 1
	b.grant("a", 1)
	read := b.detachedRead(1, 0, 5)
	read.Keys[1], read.Keys[3] = keyHash("other"), keyHash("other")
	must[*call.Delivered](b, read)
	b.wantCursorAfterAck(0, 2, 4)
	b.wantCursorAfterAck(1, 0)
	b.wantCursorAfterAck(5, 1, 3)
}

// The message at the cursor needs a member with room, and only its ack would make room for that member's acks.
func TestRangeLimitDoesNotBlockARedelivery(t *testing.T) {
	for name, settings := range map[string]model.SubscriptionSettings{
		"a suspect":          {Mode: model.ModeShared, MaxAttempts: 2, DeadLetterTopic: "dead"},
		"an in-flight limit": {Mode: model.ModeShared, MaxInFlightMember: 4},
	} {
		t.Run(name, func(t *testing.T) {
			b := configured(t, 1, settings)
			b.machine().config.MaxAhead = 1
			b.draw("a", 0, 1, 1)
			b.Advance(model.DefaultSessionTimeout / 2)
			d := b.draw("b", 0, 2, 3)
			if r := b.single("b", d.Generation, 0, 1); r.Err != nil {
				t.Fatal(r.Err)
			}
			b.draw("b", 0, 3, 6)
			if r := b.single("b", d.Generation, 0, 3, 4); r.Err == nil {
				t.Fatal("the limit has no effect while the message at the cursor is leased")
			}
			b.Advance(model.DefaultSessionTimeout / 2) // the first member's session ends
			b.Settle()
			if r := b.single("b", d.Generation, 0, 3, 4); r.Err != nil {
				t.Fatal(r.Err)
			}
		})
	}
}

// Every message is in one of several batches, which are repeated unchanged until they succeed.
func TestRepeatedAcksAlwaysMakeProgress(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const messages = 40
		limit := rapid.IntRange(0, 5).Draw(t, "limit")
		keyed := rapid.Bool().Draw(t, "keyed")
		p := &partition{frontier: messages, leases: lease.NewTable(keyed)}
		var keys []uint32
		batches := make([]intervals, rapid.IntRange(1, 6).Draw(t, "batches"))
		for offset := range model.Offset(messages) {
			batches[rapid.IntRange(0, len(batches)-1).Draw(t, "batch")].addOne(offset)
			if keyed {
				keys = append(keys, rapid.Uint32Range(1, 8).Draw(t, "key"))
				p.leases.Track(offset, keys[offset])
			}
		}
		for len(batches) > 0 {
			before := p.cursor
			batches = slices.DeleteFunc(batches, func(batch intervals) bool { return checkedAck(t, p, batch, limit, keys) })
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
func checkedAck(t *rapid.T, p *partition, batch intervals, limit int, keys []uint32) bool {
	before := partition{cursor: p.cursor, acked: slices.Clone(p.acked)}
	whole := partition{cursor: p.cursor, acked: slices.Clone(p.acked)}
	fitsWhole := whole.ack(ackItem{ahead: batch}, limit) == nil

	err := p.ackWhatFits(ackItem{ahead: batch}, limit, keys != nil)

	if len(p.acked) > limit {
		t.Fatalf("%v has more than %d ranges", p.acked, limit)
	}
	if fitsWhole && err != nil {
		t.Fatalf("%v fits, but: %v", batch, err)
	}
	complete, refusedKeys := true, map[uint32]bool{}
	for offset := range p.frontier {
		changed := p.isAcked(offset) != before.isAcked(offset)
		if changed && (!batch.has(offset) || before.isAcked(offset)) {
			t.Fatalf("the ack of %v changed offset %d", batch, offset)
		}
		if changed && keys != nil && refusedKeys[keys[offset]] {
			t.Fatalf("offset %d was accepted after an earlier message of its key was refused", offset)
		}
		if batch.has(offset) && !p.isAcked(offset) {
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
