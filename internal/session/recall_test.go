package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// keyed is a range from an offset on with one message per letter, its key.
func keyed(from model.Offset, attempt uint32, keys string) call.PulledRange {
	messages := make([]batch.Message, len(keys))
	for i := range keys {
		messages[i].Key = []byte(keys[i : i+1])
	}
	v := batch.Encode(messages, batch.Options{})
	v.Stamp(from, 1)
	return call.PulledRange{Range: call.Range{From: from, To: from + model.Offset(len(keys)), Attempt: attempt},
		Batches: []batch.View{v}}
}

// byKey is a consumer where keys are kept in order, and what gives it messages.
func byKey(t *testing.T) (c *Consumer, gave func(now model.Mono, id, delivery uint64, rs ...call.PulledRange)) {
	c = NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true,
		KeyOrdered: true, AckInterval: -1})
	return c, func(now model.Mono, id, delivery uint64, rs ...call.PulledRange) {
		t.Helper()
		c.Done(now, id, &call.PullResult{Member: "a", Generation: 2, Delivery: delivery, Ranges: rs}, nil)
	}
}

// What follows a nacked message of its key counts no more, buffered or taken; its
// lease is extended until the nack, made again if need be, is answered.
func TestANackTakesTheKeyAlong(t *testing.T) {
	c, gave := byKey(t)
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	gave(now, id, 7, keyed(10, 1, "kxkkxk"))
	ds := c.Take(4) // 10 to 13
	stood := c.Recalls()
	c.Nack(now, ds[0], 2*time.Hour)
	if c.Recalls() == stood || !c.Begin(ds[1]) || c.Begin(ds[2]) {
		t.Fatal("the message behind it still counts, or that of another key does not")
	}
	c.Processed(now, ds[1])
	c.Processed(now, ds[3]) // it was begun before the nack
	wantOffsets(t, c.Take(0), 14)
	if _, ack := polled[*call.Ack](t, c, now); len(ack.Offsets) != 1 || ack.Offsets[0].Offset != 11 {
		t.Fatalf("acked %v", ack.Offsets)
	}
	if c.Held() != 1 || c.pullReady() != model.Never {
		t.Fatalf("%d held, the next pull at %v", c.Held(), c.pullReady())
	}
	for range 2 * giveUpAfter {
		c.Done(now, c.nacks.request.id, nil, model.Errorf(model.Unavailable, "no answer"))
		now = now.Add(4 * time.Second)
		sends := c.Poll(now)
		for _, s := range sends {
			switch r := s.Call.(type) {
			case *call.Nack:
				if len(r.Offsets) != 1 || r.Offsets[0].Offset != 10 || r.Delay != maxNackDelay {
					t.Fatalf("%+v", r)
				}
			case *call.ExtendLease:
				if len(r.Offsets) != 4 { // 12 to 15
					t.Fatalf("%+v", r)
				}
				c.Done(now, s.ID, &call.Empty{}, nil)
			}
		}
	}
	c.Done(now, c.nacks.request.id, &call.Empty{}, nil)
	if held, _ := c.shared.claimed(); len(held) != 1 || held[0].Offset != 14 {
		t.Fatalf("held: %v", held)
	}
}

// An answer to a pull that was under way when a message was given back may bring what
// lies behind it: the same pull is made again after the nack, and brings what is left.
func TestAPullThatCrossesANackIsMadeAgain(t *testing.T) {
	c, gave := byKey(t)
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	gave(now, id, 7, keyed(10, 1, "kx"))
	ds := c.Take(0)
	id, crossing := polled[*call.Pull](t, c, now)
	c.Nack(now, ds[0], 0)
	nack, _ := polled[*call.Nack](t, c, now)
	gave(now, id, 8, keyed(12, 1, "xk"))
	if c.Buffered() != 0 || c.pullReady() != model.Never {
		t.Fatalf("%d taken in, the next pull at %v", c.Buffered(), c.pullReady())
	}
	c.Done(now, nack, &call.Empty{}, nil)
	id, again := polled[*call.Pull](t, c, now)
	if again.PullSequence != crossing.PullSequence {
		t.Fatalf("pull %d after %d", again.PullSequence, crossing.PullSequence)
	}
	gave(now, id, 8, keyed(12, 1, "x"))
	wantOffsets(t, c.Take(0), 12)

	// One that brings the message itself was answered after the nack.
	id, _ = polled[*call.Pull](t, c, now)
	c.Nack(now, ds[1], 0)
	gave(now, id, 9, keyed(10, 2, "k"), keyed(11, 2, "x"), keyed(12, 1, "xk"))
	wantOffsets(t, c.Take(0), 10, 11, 12, 13)
}

// When a lease has ended what followed of the key came back, too, and is not
// processed before the message that comes again.
func TestALeaseThatEndedTakesTheKeyAlong(t *testing.T) {
	c, gave := byKey(t)
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	gave(now, id, 7, keyed(10, 1, "kxkk"))
	ds := c.Take(3)
	id, _ = polled[*call.Pull](t, c, now)
	gave(now, id, 8, keyed(10, 2, "k"))
	if c.Begin(ds[0]) || !c.Begin(ds[1]) || c.Begin(ds[2]) {
		t.Fatal("what came again counts in its old delivery")
	}
	wantOffsets(t, c.Take(0), 10)
	if c.Held() != 2 {
		t.Fatalf("%d held", c.Held())
	}
}

// In mode ordered a message dealt before a nack of an earlier one counts no more, even
// when it has come again; nor does one dealt before a seek.
func TestWhatWasDealtBeforeANackOrASeek(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", AckInterval: -1})
	now := model.Mono(time.Hour)
	gave := func(g model.Generation, from model.Offset) []Delivery {
		c.Poll(now) // a pull is under way, if it was not
		r := &call.PullResult{Member: "a", Generation: g, Ranges: []call.PulledRange{handful(from)},
			Continuations: []call.Continuation{{Fence: g, Nack: c.nacks.sequence}}}
		c.Done(now, c.pulls.request.id, r, nil)
		return c.Take(0)
	}
	old := gave(2, 10)
	c.Processed(now, old[0])
	c.Nack(now, old[1], 0)
	id, _ := polled[*call.Nack](t, c, now)
	c.Done(now, id, &call.Empty{}, nil)
	anew := gave(2, 11)
	if c.Begin(old[2]) || !c.Begin(anew[1]) {
		t.Fatal("the old delivery counts, or the new one does not")
	}
	c.Processed(now, old[3])
	if i := c.ordered.tracks[0].open(&anew[2]); i < 0 {
		t.Fatal("the old delivery was taken for the new one")
	}
	stood := c.Recalls()
	gave(3, 5)
	if c.Recalls() == stood || c.Begin(anew[1]) {
		t.Fatal("what was dealt before the seek counts")
	}
}
