package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Three keys with long backlogs fill more than half of the prefetch of four handlers.
func TestAnIdleHandlerPullsBesideLongKeys(t *testing.T) {
	const keys, callTime = 3, 100 * time.Millisecond
	now := model.Mono(time.Hour)
	c := NewConsumer(ConsumerConfig{Subscription: "orders/work", Member: "a", Shared: true, KeyOrdered: true,
		Handover: true, Prefetch: true, Concurrency: keys + 1, SessionTimeout: time.Minute})
	for range 20 {
		c.BeginCall(now)
		c.EndCall(now.Add(callTime), now, 1)
		now = now.Add(callTime)
	}
	messages := make([]batch.Message, 100*keys)
	for i := range messages {
		messages[i].Key = []byte{byte(i % keys)}
	}
	v := batch.Encode(messages, batch.Options{})
	v.Stamp(0, 1)
	all := []call.PulledRange{{Range: call.Range{To: model.Offset(len(messages))}, Batches: []batch.View{v}}}
	pull, _ := polled[*call.Pull](t, c, now)
	c.Done(now, pull, &call.PullResult{Member: "a", Generation: 1, Delivery: 1, Ranges: all}, nil)
	beat, _ := polled[*call.MemberHeartbeat](t, c, now)
	c.Done(now, beat, &call.MemberHeartbeatResult{Assignment: &call.Assignment{Generation: 1, ValidFor: time.Minute}}, nil)
	for _, d := range c.Take(0)[:keys] {
		if got := c.Start(now, &d); got != Admitted {
			t.Fatalf("admission %d", got)
		}
		c.BeginCall(now)
	}
	c.refreshPrefetch(now)
	if at := c.prefetch.readyAt(); at > now {
		t.Fatalf("the idle handler's pull is due in %v", at.Sub(now))
	}
}
