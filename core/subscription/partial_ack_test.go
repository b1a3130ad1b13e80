package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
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
