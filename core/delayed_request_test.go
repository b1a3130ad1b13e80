package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A forwarded publish can wait in a cut link until its client has given up and published its next messages elsewhere.
func TestAPublishThatWaitedInACutLinkHasNoEffect(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("t", 1, 3)
	for _, via := range r.names {
		r.publish(via, "t", "first")
	}
	topic, _ := r.nodes["n1"].s.meta.Catalog().Topic("t")
	leader, _ := r.nodes["n1"].s.byGroup[topic.Partitions[0]].r.LeaderNode()
	follower := r.names[0]
	if follower == leader {
		follower = r.names[1]
	}

	var held []rigPacket
	r.cut = func(from, _ model.NodeID) bool { return from == follower }
	r.nodes[follower].step(Request{ID: 1, Deadline: r.now.Add(3 * time.Second),
		Call: &call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("late")}}}})
	for range 400 {
		for _, p := range r.wire {
			if p.from == follower && p.to == leader {
				held = append(held, p)
			}
		}
		r.run(10 * time.Millisecond)
	}
	r.cut = nil
	r.wire = append(held, r.wire...)
	r.run(time.Second)

	result, err := r.call(follower, &call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("next")}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := result.(*call.PublishResult).Results[0]; got.Err != nil || got.Offset != 3 {
		t.Errorf("the next message got %+v, want offset 3", got)
	}
}
