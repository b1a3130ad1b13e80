package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestAWaitingPullUsesAnUpdatedFilter(t *testing.T) {
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		r := newRig(t, 3, Limits{})
		r.startAll()
		r.createTopic("orders", 1, 3)
		if _, err := r.call("n1", &call.CreateSubscriptionCall{Topic: "orders", Name: "s",
			Settings: model.SubscriptionSettings{Mode: mode, Filter: "false"}}); err != nil {
			t.Fatal(err)
		}
		n := r.nodes["n1"]
		n.step(Request{ID: 1, Deadline: r.now.Add(time.Minute),
			Call: &call.Pull{Subscription: "orders/s", Member: "m", Wait: 5 * time.Second}})
		r.run(200 * time.Millisecond)
		if _, err := r.call("n1", &call.Admin{Request: &call.UpdateSubscription{Subscription: "orders/s",
			Settings: model.SubscriptionSettings{Filter: "true"}}}); err != nil {
			t.Fatal(err)
		}
		r.publish("n1", "orders", "after the update")
		r.until("the pull to end", func() bool { _, ok := n.replies[1]; return ok })
		if got, _ := n.replies[1].Result.(*call.PullResult); got == nil || len(got.Ranges) != 1 {
			t.Errorf("mode %d: the pull returned %+v", mode, n.replies[1])
		}
	}
}

func TestCallsEndPromptlyWhenTheirTopicIsDeleted(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "first")
	for _, n := range r.nodes {
		n.step(Request{ID: 1, Deadline: r.now.Add(time.Minute),
			Call: &call.Fetch{Topic: "orders", Offset: 1, Wait: 30 * time.Second}})
	}
	if _, err := r.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "orders"}}); err != nil {
		t.Fatal(err)
	}
	deleted := r.now
	for id, n := range r.nodes {
		r.until("the fetch to end", func() bool { _, ok := n.replies[1]; return ok })
		if err := n.replies[1].Err; err != nil && err.Code != model.NotFound { // or empty, at the leader
			t.Errorf("%s: the fetch ended with %v", id, err)
		}
	}
	if took := r.now.Sub(deleted); took > 500*time.Millisecond {
		t.Errorf("the fetches ended %v after the deletion", took)
	}
}
