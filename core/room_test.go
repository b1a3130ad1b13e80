package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestIdlePullsLeaveRoomForPublishes(t *testing.T) {
	for _, rack := range []string{"", "rack-n1"} {
		r := newRig(t, 3, Limits{Requests: 20})
		for id, n := range r.nodes {
			n.rack = "rack-" + string(id)
		}
		r.cfg.Placement.RepairAfter = time.Hour // only the reconciler records racks
		r.startAll()
		r.createTopic("idle", 30, 3)
		r.createTopic("busy", 3, 3)
		n := r.nodes["n1"]

		r.run(5 * time.Second) // the nodes report their racks

		const pulls = 6
		for i := range pulls {
			if _, err := r.call("n1", &call.CreateSubscriptionCall{Topic: "idle", Name: fmt.Sprint("s", i)}); err != nil {
				t.Fatal(err)
			}
		}
		throttled := 0
		for p := range 30 {
			for i := range uint64(pulls) {
				if _, ended := n.replies[i+1]; ended || p == 0 {
					delete(n.replies, i+1)
					pull := &call.Pull{Subscription: fmt.Sprint("idle/s", i), Member: "m", Rack: rack, Wait: 30 * time.Second}
					n.step(Request{ID: i + 1, Deadline: r.now.Add(time.Minute), Call: pull})
				}
			}
			r.run(100 * time.Millisecond)
			result, err := r.call("n2", &call.Publish{Topic: "busy", HasPartition: true, Partition: model.Partition(p % 3),
				Messages: []batch.Message{{Payload: []byte("m")}}})
			if err != nil || result.(*call.PublishResult).Results[0].Err != nil {
				throttled++
			}
		}
		if throttled != 0 {
			t.Errorf("with the rack %q, %d of 30 publishes failed", rack, throttled)
		}
	}
}
