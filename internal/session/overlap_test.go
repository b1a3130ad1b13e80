package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// overlapping returns a consumer that has processed one response of a backlog, and its next pulls.
func overlapping(t *testing.T) (*Consumer, *coordinator, []Send) {
	co := newCoordinator(t, 100)
	co.overlaps = true
	c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", MaxMessages: 5, MaxBuffered: 20, AckInterval: time.Hour})
	first := c.Poll(0)[0]
	c.Done(0, first.ID, answer(co, first), nil)
	for _, d := range c.Take(0) {
		c.Processed(0, d)
	}
	return c, co, c.Poll(0)
}

func answer(co *coordinator, s Send) *call.PullResult {
	result, _ := co.pull(s.Call.(*call.Pull))
	return result
}

func TestOverlappingPullsStayWithinTheBuffer(t *testing.T) {
	c, co, sends := overlapping(t)
	if len(sends) != 4 {
		t.Fatalf("%d pulls of 5 messages for a buffer of 20", len(sends))
	}
	var results []*call.PullResult
	for i, s := range sends {
		if p := s.Call.(*call.Pull); p.Ahead != (i > 0) || p.PullSequence != uint64(i+2) {
			t.Fatalf("pull %d: %+v", i, p)
		}
		results = append(results, answer(co, s))
	}
	for i := 3; i >= 0; i-- {
		if c.Buffered() != 0 {
			t.Fatal("a response was delivered before an earlier one")
		}
		c.Done(0, sends[i].ID, results[i], nil)
	}
	if more := c.Poll(0); len(more) != 0 || c.Buffered() != 20 {
		t.Fatalf("%d more requests with %d messages buffered", len(more), c.Buffered())
	}
	for i, d := range c.Take(0) {
		if d.Offset != model.Offset(5+i) {
			t.Fatalf("message %d has offset %d", i, d.Offset)
		}
	}
}

func TestResponsesAfterALostOneAreDiscarded(t *testing.T) {
	c, co, sends := overlapping(t)
	answer(co, sends[0])
	for _, s := range sends[1:] {
		c.Done(0, s.ID, answer(co, s), nil)
	}
	c.Done(0, sends[0].ID, nil, model.Errorf(model.DeadlineExceeded, "no answer"))
	next := c.Poll(c.Next())
	if p := next[0].Call.(*call.Pull); c.Buffered() != 0 || len(next) != 1 || p.PullSequence != 1 || p.Ahead {
		t.Fatalf("%d messages buffered; %d requests, the first %+v", c.Buffered(), len(next), p)
	}
}

func TestADeclinedPullIsRepeated(t *testing.T) {
	c, co, sends := overlapping(t)
	c.Done(0, sends[0].ID, answer(co, sends[0]), nil)
	for _, s := range sends[1:] {
		c.Done(0, s.ID, &call.PullResult{Declined: true}, nil)
	}
	next := c.Poll(0)
	if p := next[0].Call.(*call.Pull); len(next) != 1 || p.PullSequence != 3 || p.Ahead {
		t.Fatalf("%d requests, the first %+v", len(next), p)
	}
}
