package contract

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

// Otherwise each timer that is due in an outage doubles the states that the model must consider.
func TestTheModelEndsNoLeaseWithoutACoordinator(t *testing.T) {
	var r *recorder
	var leasedAt, expiredAt time.Duration
	run(contract{run: func(c *cluster) {
		c.create()
		c.startNodes()
		r = newRecorder(c)
		r.send(admin(&call.CreateTopic{Name: "t", Partitions: 1, Settings: model.TopicSettings{Replicas: 1}}))
		r.send(&call.CreateSubscriptionCall{Topic: "t", Name: "s", Settings: model.SubscriptionSettings{
			Mode: model.ModeShared, AckDeadline: 2 * time.Second}})
		r.send(&call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("a")}}})
		r.send(&call.Pull{Subscription: "t/s", Member: "first"})
		leasedAt = c.Loop.Now
		r.run(3*time.Second, nil)
		expiredAt = c.Loop.Now
		r.send(&call.Pull{Subscription: "t/s", Member: "second"})
	}}, 1)

	r.history.Failovers = append(r.history.Failovers, expiredAt-refmodel.Slack)
	if mismatch := refmodel.Check(&r.history); mismatch != nil {
		t.Fatal(mismatch)
	}
	outage := refmodel.Window{From: leasedAt + time.Second, To: expiredAt - refmodel.Slack}
	r.history.Disturbances = append(r.history.Disturbances, outage)
	r.history.Leaderless = append(r.history.Leaderless, outage)
	if refmodel.Check(&r.history) == nil {
		t.Error("the model lets a lease end during the outage")
	}
}
