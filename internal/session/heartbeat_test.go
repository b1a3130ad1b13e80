package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestFencedHeartbeatOfAnEarlierSessionChangesNothing(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/work", Member: "a", Shared: true, KeyOrdered: true})
	now := model.Mono(time.Hour)
	pull, _ := polled[*call.Pull](t, c, now)
	now = now.Add(4 * time.Second)
	beat, _ := polled[*call.ExtendLease](t, c, now)
	rejoined := &call.PullResult{Member: "a", Generation: 1, Delivery: 1, Ranges: []call.PulledRange{handful(0)}}
	c.Done(now, pull, rejoined, nil)
	c.Done(now, beat, nil, model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "the session has ended"))
	if c.Buffered() != 5 {
		t.Fatalf("%d of the new session's 5 messages are left", c.Buffered())
	}
}

func TestAPullEndsTheBackoffOfHeartbeats(t *testing.T) {
	for _, err := range []*model.Error{
		model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "the session has ended"),
		model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "the coordinator has no leader"),
	} {
		c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Handover: true,
			SessionTimeout: time.Second})
		now := model.Mono(time.Hour)
		pull, _ := polled[*call.Pull](t, c, now)
		for range 10 {
			now = now.Add(3 * time.Second)
			beat, _ := polled[*call.MemberHeartbeat](t, c, now)
			c.Done(now, beat, nil, err)
		}
		c.Done(now, pull, orderedPull(2, 0), nil)
		if at := c.beatReady(); at > now {
			t.Errorf("after %s, the messages wait %v for a heartbeat", err.Reason, at.Sub(now))
		}
	}
}

func TestNothingStartsWithoutAConfirmedSession(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Member: "a", Handover: true})
	now := model.Mono(time.Hour)
	pull, _ := polled[*call.Pull](t, c, now)
	c.Done(now, pull, orderedPull(2, 0), nil)
	beat, _ := polled[*call.MemberHeartbeat](t, c, now)
	ds := c.Take(0)
	assignment := &call.Assignment{Generation: 2, ValidFor: 10 * time.Second,
		Partitions: []call.AssignedPartition{{Partition: ds[0].Partition, Fence: 2}}}
	c.Done(now.Add(time.Second), beat, &call.MemberHeartbeatResult{Assignment: assignment}, nil)

	end := now.Add(assignment.ValidFor) // from when the heartbeat was sent
	if got := c.Start(end-1, &ds[0]); got != Admitted || c.HandlerDeadline(&ds[0]) != end {
		t.Fatalf("admission %d, deadline %v; want it to run until %v", got, c.HandlerDeadline(&ds[0]), end)
	}
	c.Processed(end, ds[0])
	if got := c.Start(end, &ds[1]); got != Postponed {
		t.Fatalf("admission %d after the session timeout", got)
	}
}

func TestADelayedKeyOrderedResponseWaitsForAHeartbeat(t *testing.T) {
	c := NewConsumer(ConsumerConfig{Subscription: "orders/work", Member: "a", Shared: true, KeyOrdered: true,
		Handover: true})
	now := model.Mono(time.Hour)
	pull, _ := polled[*call.Pull](t, c, now)
	confirm := func() {
		beat, _ := polled[*call.MemberHeartbeat](t, c, now)
		assignment := &call.Assignment{Generation: 1, ValidFor: 10 * time.Second}
		c.Done(now, beat, &call.MemberHeartbeatResult{Assignment: assignment}, nil)
	}
	now = now.Add(11 * time.Second) // the process was frozen, with the response in its socket
	confirm()
	delayed := &call.PullResult{Member: "a", Generation: 1, Delivery: 1, Ranges: []call.PulledRange{handful(0)}}
	c.Done(now, pull, delayed, nil)
	d := c.Take(1)[0]
	d.Message.Key = []byte("k")
	if got := c.Start(now, &d); got != Postponed {
		t.Fatalf("admission %d of a lease that may have ended", got)
	}
	confirm()
	if got := c.Start(now, &d); got != Admitted {
		t.Fatalf("admission %d after a heartbeat has named it", got)
	}
}
