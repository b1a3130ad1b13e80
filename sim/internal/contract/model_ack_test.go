package contract

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

// The coordinator refuses an undelivered offset when the ack arrives, and fences the other partition later.
func TestTheModelAllowsALeaveBetweenThePartitionsOfAnAck(t *testing.T) {
	var r *recorder
	var ack *refmodel.Call
	run(contract{run: func(c *cluster) {
		c.create()
		c.startNodes()
		r = newRecorder(c)
		r.send(admin(&call.CreateTopic{Name: "t", Partitions: 2, Settings: model.TopicSettings{Replicas: 1}}))
		r.send(&call.CreateSubscriptionCall{Topic: "t", Name: "s"})
		r.send(&call.Publish{Topic: "t", HasPartition: true, Messages: []batch.Message{{Payload: []byte("a")}}})
		pull := r.start(c.Nodes[0], &call.Pull{Subscription: "t/s", Member: "m", Wait: time.Second})
		r.run(patience, func() bool { return pull.To != 0 })
		r.start(c.Nodes[0], &call.LeaveSubscription{Subscription: "t/s", Member: "m"})
		ack = r.start(c.Nodes[0], &call.Ack{Subscription: "t/s", Member: "m",
			Generation: pull.Result.(*call.PullResult).Generation,
			Offsets:    []call.PartitionOffset{{Partition: 0}, {Partition: 1}}})
		r.run(patience, func() bool { return len(r.pending) == 0 })
	}}, 1)

	results := []call.AckResult{
		{Partition: 0, Err: model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "not assigned")},
		{Partition: 1, Err: model.Invalid("offsets", "not delivered")},
	}
	ack.Result = &call.AckCallResult{Results: results}
	ack.Err = nil
	if mismatch := refmodel.Check(&r.history); mismatch != nil {
		t.Error(mismatch)
	}
	results[0].Err, results[1].Err = results[1].Err, results[0].Err
	if refmodel.Check(&r.history) == nil {
		t.Error("the model allows the refusal of a delivered offset")
	}
}
