package session

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// orderedPull is a response with a handful of messages, which begin at the cursor.
func orderedPull(g model.Generation, from model.Offset) *call.PullResult {
	return &call.PullResult{Member: "a", Generation: g, Ranges: []call.PulledRange{handful(from)},
		Continuations: []call.Continuation{{Fence: g}}}
}

func offsetsOf(ds []Delivery) (out []model.Offset) {
	for i := range ds {
		out = append(out, ds[i].Offset)
	}
	return out
}

func wantOffsets(t *testing.T, ds []Delivery, want ...model.Offset) {
	t.Helper()
	if got := offsetsOf(ds); !slices.Equal(got, want) {
		t.Fatalf("offsets %v; want %v", got, want)
	}
}

// What is nacked comes again with all that follows, and no answer that was made
// before is taken for what follows it.
func TestNackInOrder(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", AckInterval: -1})
	now := model.Mono(time.Hour)
	gave := func(id uint64, from model.Offset) {
		c.Done(now, id, orderedPull(2, from), nil)
	}
	id, _ := polled[*call.Pull](t, c, now)
	gave(id, 10)
	ds := c.Take(0)
	ahead, _ := polled[*call.Pull](t, c, now) // under way when the nack is made
	c.Processed(now, ds[0])
	c.Nack(now, ds[2], time.Second)
	c.Processed(now, ds[3]) // it comes again with the one before: this acks nothing
	id, nack := polled[*call.Nack](t, c, now)
	if len(nack.Offsets) != 1 || nack.Offsets[0].Offset != 12 || nack.Delay != time.Second || nack.Generation != 2 {
		t.Fatalf("%+v", nack)
	}
	gave(ahead, 15)
	if n := len(c.Take(0)); n != 0 {
		t.Fatalf("%d messages beyond the nacked one were taken in", n)
	}
	c.Done(now, id, &call.Empty{}, nil)
	id, pull := polled[*call.Pull](t, c, now)
	if pull.PullSequence != 1 {
		t.Fatalf("the next pull goes on from %d; it would confirm what was not taken in", pull.PullSequence)
	}
	gave(id, 10)
	wantOffsets(t, c.Take(0), 12, 13, 14)
	c.Processed(now, ds[1])
	c.Processed(now, ds[4])
	for _, s := range c.Poll(now) {
		if r, ok := s.Call.(*call.Ack); ok && r.UpTo[0].Offset > 12 {
			t.Fatalf("acked up to %d", r.UpTo[0].Offset)
		}
	}
}

// Made again a nack says the same under the same number, and the next has the next one.
func TestANackMadeAgainHasItsNumber(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Seed: 3})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	c.Done(now, id, orderedPull(2, 10), nil)
	ds := c.Take(0)
	c.Nack(now, ds[3], 0)
	id, first := polled[*call.Nack](t, c, now)
	c.Nack(now, ds[1], 0)
	c.Done(now, id, nil, model.Errorf(model.Unavailable, "no answer"))
	now = now.Add(time.Minute)
	id, again := polled[*call.Nack](t, c, now)
	if again.Sequence != first.Sequence || first.Sequence == 0 ||
		len(again.Offsets) != 1 || again.Offsets[0].Offset != 13 {
		t.Fatalf("%+v after %+v", again, first)
	}
	c.Done(now, id, &call.Empty{}, nil)
	_, next := polled[*call.Nack](t, c, now)
	if next.Sequence != first.Sequence+1 || next.Offsets[0].Offset != 11 {
		t.Fatalf("%+v after %+v", next, first)
	}
}

// A nack that cannot be brought home leaves the message to its deadline.
func TestANackGivenUp(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a"})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	c.Done(now, id, orderedPull(2, 10), nil)
	ds := c.Take(0)
	c.Nack(now, ds[0], 0)
	for range giveUpAfter {
		id, _ = polled[*call.Nack](t, c, now)
		c.Done(now, id, nil, model.Errorf(model.Unavailable, "no answer"))
		now = now.Add(time.Minute)
	}
	if c.nacks.readyAt() != model.Never || !c.pulls.sequence.restart {
		t.Fatalf("still %v, restart %v", c.nacks.queued, c.pulls.sequence.restart)
	}
}

// A lease can outlast an outage by the whole ack deadline, and no member gets its message meanwhile.
func TestSharedNackOutlastsAnOutage(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	pulled := &call.PullResult{Member: "a", Generation: 2, Delivery: 7, Ranges: []call.PulledRange{handful(10)}}
	c.Done(now, id, pulled, nil)
	c.Nack(now, c.Take(0)[0], 0)
	for range 2 * giveUpAfter {
		id, _ = polled[*call.Nack](t, c, now)
		c.Done(now, id, nil, model.Errorf(model.Unavailable, "no answer"))
		now = c.nacks.request.next()
	}
	if _, nack := polled[*call.Nack](t, c, now); nack.Offsets[0].Offset != 10 {
		t.Fatalf("the nack is %+v; want that of offset 10", nack)
	}
}

func TestSharedMode(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	gave := func(id, delivery uint64, g model.Generation, from model.Offset) {
		c.Done(now, id, &call.PullResult{Member: "a", Generation: g, Delivery: delivery,
			Ranges: []call.PulledRange{handful(from)}}, nil)
	}
	id, _ := polled[*call.Pull](t, c, now)
	gave(id, 7, 2, 10)
	ds := c.Take(0)
	wantOffsets(t, ds, 10, 11, 12, 13, 14)
	c.Processed(now, ds[3])
	c.Nack(now, ds[1], 0)
	c.Extend(ds[2], time.Minute)
	sends := c.Poll(now)
	var ack *call.Ack
	for _, s := range sends {
		switch r := s.Call.(type) {
		case *call.Ack:
			ack, id = r, s.ID
		case *call.Nack:
			if r.Offsets[0].Offset != 11 || r.Deliveries[0] != 7 {
				t.Fatalf("%+v", r)
			}
		case *call.ExtendLease:
			if r.Offsets[0].Offset != 12 || r.Deliveries[0] != 7 || r.Extension != time.Minute {
				t.Fatalf("%+v", r)
			}
		}
	}
	if len(sends) != 4 || len(ack.UpTo) != 0 || len(ack.Offsets) != 1 || ack.Offsets[0].Offset != 13 {
		t.Fatalf("%d requests, %+v", len(sends), ack)
	}
	c.Done(now, id, nil, model.Errorf(model.Unavailable, "no answer"))
	now = now.Add(4 * time.Second)
	id, ack = polled[*call.Ack](t, c, now) // again
	if len(ack.Offsets) != 1 || c.Held() != 3 {
		t.Fatalf("%+v, %d held", ack, c.Held())
	}
	c.Done(now, id, &call.AckCallResult{Results: []call.AckResult{{}}}, nil)
	now = now.Add(4 * time.Second)
	_, beat := polled[*call.ExtendLease](t, c, now)
	if len(beat.Offsets) != 3 || len(beat.Deliveries) != 3 {
		t.Fatalf("%+v", beat)
	}
}

// After a seek what was buffered before it goes, and what came after it stays.
func TestSharedModeAfterASeek(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	c.Done(now, id, &call.PullResult{Member: "a", Generation: 2, Delivery: 1,
		Ranges: []call.PulledRange{handful(10)}}, nil)
	d := c.Take(1)[0]
	id, _ = polled[*call.Pull](t, c, now)
	c.Done(now, id, &call.PullResult{Member: "a", Generation: 3, Delivery: 2,
		Ranges: []call.PulledRange{handful(20)}}, nil)
	c.Processed(now, d)
	id, _ = polled[*call.Ack](t, c, now)
	fenced := model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "a seek came")
	c.Done(now, id, &call.AckCallResult{Results: []call.AckResult{{Err: fenced}}}, nil)
	wantOffsets(t, c.Take(0), 20, 21, 22, 23, 24)
}

// The backoff of a throttled ack holds up only the messages that were refused.
func TestLowerAckDoesNotWaitForAThrottledOne(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	c.Done(now, id, &call.PullResult{Member: "a", Generation: 2, Delivery: 7,
		Ranges: []call.PulledRange{handful(10)}}, nil)
	ds := c.Take(0)
	full := model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, time.Second, "too many ranges")
	refuse := func(first model.Offset, count int) {
		t.Helper()
		id, ack := polled[*call.Ack](t, c, now)
		if ack.Offsets[0].Offset != first || len(ack.Offsets) != count {
			t.Fatalf("the ack names %v", ack.Offsets)
		}
		c.Done(now, id, nil, full)
	}
	c.Processed(now, ds[2])
	c.Processed(now, ds[3])
	refuse(12, 2)
	refuse(12, 1)
	if c.acks.request.ready(now) {
		t.Fatal("a refused ack is repeated without a pause")
	}
	c.Processed(now, ds[0])
	refuse(10, 3)
	refuse(10, 1)
}

// A seek of another partition raises the generation. Throttled acks of the old one must not keep back
// the ack of the message at the cursor, which was delivered in the new one.
func TestThrottledAcksDoNotBlockANewerGeneration(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	for i, from := range []model.Offset{20, 10} {
		id, _ := polled[*call.Pull](t, c, now)
		c.Done(now, id, &call.PullResult{Member: "a", Generation: model.Generation(2 + i), Delivery: uint64(7 + i),
			Ranges: []call.PulledRange{handful(from)}}, nil)
	}
	for _, d := range c.Take(0) {
		c.Processed(now, d)
	}
	full := model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, time.Second, "too many ranges")
	for range 3 {
		id, ack := polled[*call.Ack](t, c, now)
		if ack.Offsets[0].Offset == 10 {
			return
		}
		c.Done(now, id, nil, full)
		now = now.Add(time.Minute)
	}
	t.Fatal("the ack of offset 10 is never sent")
}

// An ack that is refused for its many holes would be refused for ever: the lowest
// offsets alone move the cursor, and make room for the others.
func TestAThrottledAckNamesFewer(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Shared: true, AckInterval: -1})
	now := model.Mono(time.Hour)
	id, _ := polled[*call.Pull](t, c, now)
	two := handful(30)
	two.Partition = 1
	c.Done(now, id, &call.PullResult{Member: "a", Generation: 2, Delivery: 7,
		Ranges: []call.PulledRange{handful(10), two}}, nil)
	ds := c.Take(0)
	slices.Reverse(ds) // the last one is processed first
	for i := range ds {
		c.Processed(now, ds[i])
	}
	full := model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, time.Second, "too many ranges")
	var named, taken []model.Offset
	for len(c.shared.processed) > 0 {
		id, ack := polled[*call.Ack](t, c, now)
		named = append(named, model.Offset(len(ack.Offsets)))
		results := []call.AckResult{{Partition: 0}, {Partition: 1}}
		if len(ack.Offsets) > 2 { // there is room for two in the first partition
			results[0].Err = full
		} else {
			for _, o := range ack.Offsets {
				taken = append(taken, o.Offset)
			}
		}
		c.Done(now, id, &call.AckCallResult{Results: results}, nil)
		now = now.Add(time.Minute)
	}
	if want := []model.Offset{10, 1, 4, 1, 3, 1, 2}; !slices.Equal(named, want) {
		t.Errorf("the acks name %v messages, not %v", named, want)
	}
	if want := []model.Offset{10, 11, 12, 13, 14}; !slices.Equal(taken, want) {
		t.Errorf("taken in the order %v", taken)
	}
}
