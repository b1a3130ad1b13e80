package session

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const prefetchStart = model.Mono(time.Hour)

// keyedConsumer returns a consumer that has taken one message for each letter of keys, and is handling the first.
func keyedConsumer(t *testing.T, handlers int, keys string, a call.Assignment) (*Consumer, []Delivery) {
	t.Helper()
	c := NewConsumer(ConsumerConfig{Subscription: "orders/work", Member: "a", Shared: true, KeyOrdered: true,
		Handover: true, Prefetch: true, Concurrency: handlers, SessionTimeout: time.Minute})
	messages := make([]batch.Message, len(keys))
	for i := range messages {
		messages[i].Key = []byte{keys[i]}
	}
	v := batch.Encode(messages, batch.Options{})
	v.Stamp(0, 1)
	id, pull := polled[*call.Pull](t, c, prefetchStart)
	if int(pull.MaxMessages) != handlers {
		t.Fatalf("the first pull asks for %d messages; want one for each handler", pull.MaxMessages)
	}
	pulled := call.PulledRange{Range: call.Range{To: model.Offset(len(keys)), Attempt: 1}, Batches: []batch.View{v}}
	result := &call.PullResult{Member: "a", Generation: 1, Delivery: 1, Ranges: []call.PulledRange{pulled}}
	c.Done(prefetchStart, id, result, nil)
	ds := c.Take(0)
	for _, s := range c.Poll(prefetchStart) {
		if _, isPull := s.Call.(*call.Pull); isPull {
			c.Done(prefetchStart, s.ID, &call.PullResult{Member: "a", Generation: 1}, nil)
		} else {
			answerHeartbeat(c, prefetchStart, s.ID, a)
		}
	}
	if got := c.Start(prefetchStart, &ds[0]); got != Admitted {
		t.Fatalf("admission %d", got)
	}
	c.BeginCall(prefetchStart)
	return c, ds
}

func answerHeartbeat(c *Consumer, now model.Mono, id uint64, a call.Assignment) {
	a.Generation, a.ValidFor = 1, time.Minute
	c.Done(now, id, &call.MemberHeartbeatResult{Assignment: &a}, nil)
}

func sends[T call.Client](c *Consumer, now model.Mono) bool {
	return slices.ContainsFunc(c.Poll(now), func(s Send) bool { _, is := s.Call.(T); return is })
}

func TestStalledConsumerGivesBackItsUnstartedMessages(t *testing.T) {
	c, ds := keyedConsumer(t, 1, "abab", call.Assignment{AcceptsUnstarted: true})
	if sends[*call.Nack](c, prefetchStart.Add(time.Second)) {
		t.Fatal("messages are given back after a second")
	}
	now := prefetchStart.Add(PrefetchTarget + time.Millisecond)
	id, nack := polled[*call.Nack](t, c, now)
	if want := []call.PartitionOffset{{Offset: 1}, {Offset: 2}, {Offset: 3}}; !nack.Unsent ||
		!slices.Equal(nack.Offsets, want) {
		t.Fatalf("the nack is %+v; want all but the running message, without an attempt", nack)
	}
	c.Done(now, id, &call.Empty{}, nil)
	if sends[*call.Pull](c, now) {
		t.Fatal("a stalled consumer pulls")
	}
	if c.Start(now, &ds[1]) != Skipped {
		t.Fatal("a returned message starts")
	}
}

func TestNothingIsGivenBackUnlessTheAssignmentAllowsIt(t *testing.T) {
	c, _ := keyedConsumer(t, 1, "abab", call.Assignment{})
	if sends[*call.Nack](c, prefetchStart.Add(2*MaxWait)) {
		t.Fatal("the nack would use an attempt")
	}
}

func TestBlockedKeyLeavesRoomForOthers(t *testing.T) {
	c, _ := keyedConsumer(t, 2, "aaaaaaaa", call.Assignment{AcceptsUnstarted: true})
	if _, pull := polled[*call.Pull](t, c, prefetchStart.Add(time.Second)); pull.MaxMessages != 1 {
		t.Fatalf("the pull asks for %d messages; want one for the idle handler", pull.MaxMessages)
	}
}

func TestConcurrentConsumerLimitsEachKey(t *testing.T) {
	c, _ := keyedConsumer(t, 4, "aaaa", call.Assignment{})
	if _, pull := polled[*call.Pull](t, c, prefetchStart.Add(time.Second)); pull.FlowControl.PerKey() != 2 {
		t.Fatalf("the flow control is %+v; want 2 messages for each key", pull.FlowControl)
	}
}

// The waiting messages of key a cannot occupy the other handler.
func TestIdleHandlerNeedsAnotherKey(t *testing.T) {
	c, ds := keyedConsumer(t, 2, "aaaaaaaaaaaaaaaa", call.Assignment{})
	now := prefetchStart.Add(time.Second / 2)
	c.EndCall(now, prefetchStart, 1)
	c.Processed(now, ds[0])
	c.Start(now, &ds[1])
	c.BeginCall(now)
	polled[*call.Pull](t, c, now)
}

func TestNothingStartsDuringAPause(t *testing.T) {
	c, ds := keyedConsumer(t, 1, "ab", call.Assignment{})
	now := prefetchStart.Add(waitingHeartbeat)
	id, _ := polled[*call.MemberHeartbeat](t, c, now)
	answerHeartbeat(c, now, id, call.Assignment{Paused: true})
	if got := c.Start(now, &ds[1]); got != Postponed {
		t.Fatalf("admission %d during a pause", got)
	}
	now = now.Add(pausedHeartbeat)
	id, _ = polled[*call.MemberHeartbeat](t, c, now)
	answerHeartbeat(c, now, id, call.Assignment{})
	if got := c.Start(now, &ds[1]); got != Admitted {
		t.Fatalf("admission %d after the pause", got)
	}
}
