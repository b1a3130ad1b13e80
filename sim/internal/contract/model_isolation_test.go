package contract

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

func TestTheModelIsolatesAMessageThatKeepsCrashingItsMembers(t *testing.T) {
	var r *recorder
	var whileHeld *refmodel.Call
	run(contract{run: func(c *cluster) {
		c.create()
		c.startNodes()
		r = newRecorder(c)
		pull := func() *refmodel.Call {
			started := r.start(c.Nodes[0], &call.Pull{Subscription: "t/s", Member: "m", MaxMessages: 2})
			r.run(patience, func() bool { return started.To != 0 })
			return started
		}
		r.send(admin(&call.CreateTopic{Name: "t", Partitions: 1, Settings: model.TopicSettings{Replicas: 1}}))
		r.send(admin(&call.CreateTopic{Name: "dead", Partitions: 1, Settings: model.TopicSettings{Replicas: 1}}))
		r.send(&call.CreateSubscriptionCall{Topic: "t", Name: "s", Settings: model.SubscriptionSettings{
			Mode: model.ModeShared, SessionTimeout: 2 * time.Second, MaxAttempts: 100, DeadLetterTopic: "dead",
			CircuitBreaker: model.Off}})
		r.send(&call.Publish{Topic: "t", Messages: []batch.Message{{Payload: []byte("a")}, {Payload: []byte("b")}}})
		r.run(patience, func() bool { return len(r.pending) == 0 })
		for range 4 {
			pull()
			sessionEnded := c.Loop.Now + 5*time.Second
			r.run(patience, func() bool { return c.Loop.Now > sessionEnded })
		}
		pull()
		whileHeld = pull()
	}}, 1)

	if ranges := whileHeld.Result.(*call.PullResult).Ranges; len(ranges) > 0 {
		t.Errorf("a member that holds a fifth attempt got %v", ranges)
	}
	if mismatch := refmodel.Check(&r.history); mismatch != nil {
		t.Error(mismatch)
	}
}
