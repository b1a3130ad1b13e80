package contract

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

// The second nack arrives while message 1 is not leased, so that message uses no attempt. A waiting pull gets it
// before the nack takes effect.
func TestTheModelLetsAWaitingPullOvertakeAnOrderedNack(t *testing.T) {
	overtaken := 0
	for seed := range uint64(10) {
		var r *recorder
		var waiting, last *refmodel.Call
		run(contract{run: func(c *cluster) {
			c.create()
			c.startNodes()
			r = newRecorder(c)
			await := func(q call.Client) *refmodel.Call {
				started := r.start(c.anyNode(), q)
				r.run(patience, func() bool { return started.To != 0 })
				return started
			}
			pull := func(sequence uint64) *call.Pull {
				return &call.Pull{Subscription: "t/s", Member: "m", PullSequence: sequence, Wait: time.Second}
			}
			r.send(admin(&call.CreateTopic{Name: "t", Partitions: 1}))
			r.send(&call.CreateSubscriptionCall{Topic: "t", Name: "s",
				Settings: model.SubscriptionSettings{MinBackoff: time.Millisecond}})
			await(&call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("a")}, {Payload: []byte("b")}}})
			generation := await(pull(1)).Result.(*call.PullResult).Generation
			nack := func(offsets ...call.PartitionOffset) {
				await(&call.Nack{Subscription: "t/s", Member: "m", Generation: generation, Offsets: offsets})
			}

			waiting = r.start(c.anyNode(), pull(2))
			r.run(4*refmodel.Slack, nil)
			nack(call.PartitionOffset{Offset: 1})
			nack(call.PartitionOffset{Offset: 0}, call.PartitionOffset{Offset: 1})
			r.run(patience, func() bool { return waiting.To != 0 })
			r.run(refmodel.Slack, nil)
			last = await(pull(3))
		}}, seed)

		gotOnlyMessage1 := waiting.Result.(*call.PullResult).Ranges[0].From == 1
		ranges := last.Result.(*call.PullResult).Ranges
		if gotOnlyMessage1 && ranges[len(ranges)-1].Attempt == 2 {
			overtaken++
		}
		if mismatch := refmodel.Check(&r.history); mismatch != nil {
			t.Errorf("seed %d: %v", seed, mismatch)
		}
	}
	if overtaken == 0 {
		t.Error("no pull overtook a nack")
	}
}
