package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// batchConsumer returns a key-ordered consumer of batches with two handlers, and the messages that it has taken: one
// for each key, all in one partition.
func batchConsumer(t *testing.T, now model.Mono, keys int, attempt uint32) (*Consumer, []Delivery) {
	t.Helper()
	c := NewConsumer(ConsumerConfig{Subscription: "orders/work", Member: "a", Shared: true, KeyOrdered: true,
		Handover: true, Prefetch: true, Concurrency: 2, SessionTimeout: time.Minute, MaxAttempts: 2})
	c.HandleBatchesOf(100)
	var ranges []call.PulledRange
	for offset := range model.Offset(keys) {
		v := batch.Encode([]batch.Message{{Key: []byte{byte(offset)}}}, batch.Options{})
		v.Stamp(offset, 1)
		one := call.Range{From: offset, To: offset + 1, Attempt: attempt}
		ranges = append(ranges, call.PulledRange{Range: one, Batches: []batch.View{v}})
	}
	pull, _ := polled[*call.Pull](t, c, now)
	c.Done(now, pull, &call.PullResult{Member: "a", Generation: 1, Delivery: 1, Ranges: ranges}, nil)
	beat, _ := polled[*call.MemberHeartbeat](t, c, now)
	assignment := &call.Assignment{Generation: 1, ValidFor: time.Minute, AcceptsUnstarted: true}
	c.Done(now, beat, &call.MemberHeartbeatResult{Assignment: assignment}, nil)
	return c, c.Take(0)
}

// The idle handler cannot take them, because their partition has a batch in progress.
func TestKeysBehindABatchAreGivenBack(t *testing.T) {
	now := model.Mono(time.Hour)
	c, ds := batchConsumer(t, now, 5, 1)
	if got := c.Start(now, &ds[0]); got != Admitted {
		t.Fatalf("admission %d", got)
	}
	c.BeginCall(now)
	_, nack := polled[*call.Nack](t, c, now.Add(MaxWait))
	if !nack.Unsent || len(nack.Offsets) != 4 {
		t.Fatalf("the nack is %+v; want the 4 unstarted messages", nack)
	}
}

// Its idle handler would otherwise fetch them again at once, and keep them from the members that can start them.
func TestKeysBehindALongBatchGoAtOnceAndStayAway(t *testing.T) {
	now := model.Mono(time.Hour)
	c, ds := batchConsumer(t, now, 5, 1)
	if got := c.Start(now, &ds[0]); got != Admitted {
		t.Fatalf("admission %d", got)
	}
	c.BeginCall(now)
	now = now.Add(PrefetchTarget)
	id, nack := polled[*call.Nack](t, c, now)
	if !nack.Unsent || len(nack.Offsets) != 4 {
		t.Fatalf("the nack is %+v; want the 4 unstarted messages", nack)
	}
	c.Done(now, id, &call.Empty{}, nil)
	if at := c.prefetch.readyAt(); at != now.Add(PrefetchTarget) {
		t.Fatalf("the next pull is due in %v; want %v", at.Sub(now), PrefetchTarget)
	}
}

func TestRetriesThatGoOneByOneAreGivenBackAtOnce(t *testing.T) {
	now := model.Mono(time.Hour)
	c, ds := batchConsumer(t, now, 50, 2)
	if got := c.Start(now, &ds[0]); got != Admitted {
		t.Fatalf("admission %d", got)
	}
	c.BeginCall(now)
	_, nack := polled[*call.Nack](t, c, now)
	if !nack.Unsent || len(nack.Offsets) != 45 || nack.Offsets[0].Offset != 5 {
		t.Fatalf("the nack is %+v; want all but the running message and two for each handler", nack)
	}
}
