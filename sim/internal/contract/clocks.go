package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	// clockStep is the size of the steps in the clockSteps contract.
	clockStep = 200 * time.Hour
	// stepRetention is longer than nodes wait before they accept a step.
	stepRetention = 8 * time.Minute
)

// clockSteps moves most or all wall clocks, perhaps restarts nodes, and perhaps corrects the clocks.
// Nothing may expire early, and everything must expire soon after its time. Downtime counts in full.
func clockSteps(c *cluster) {
	c.options.Harm.MixedSettings = 0
	c.options.Timing.Heartbeat, c.options.Timing.Election = time.Second/2, 2*time.Second
	c.options.Limits.SegmentAge = 5 * time.Second
	topic := model.TopicSettings{RetentionTime: stepRetention}
	if c.coin() {
		c.options.Objects.Latency, c.options.Timing.BackupEvery = 10*time.Millisecond, 10*time.Second
		topic.LocalRetentionTime = random.Pick(c.rand, time.Second, stepRetention)
	}
	c.start(1)
	c.admin(&call.UpdateTopic{Name: "t", Settings: topic})
	logStart := func() int { return int(c.topic("t").Partitions[0].LogStart) }
	old := len(c.publish(2))
	c.advanceClocks(clockStep)
	c.eventually("downtime expires messages", func() bool { return logStart() == old })

	began, end := c.Loop.Now, old+len(c.publish(2))
	c.subscribe("s", settings{ExpireWhenUnusedIn: stepRetention})
	c.wait(10 * time.Second)
	c.stepAndCorrectClocks()
	c.wait(began + stepRetention - 20*time.Second - c.Loop.Now)
	c.equal("log start", logStart(), old)
	c.subscription()
	if topic.LocalRetentionTime == stepRetention {
		log := c.anyNode().Host.Shard().Replica(c.topic("t").Topic.Partitions[0]).Machine().(*partition.Machine)
		c.equal("first offset on disk", log.LocalStart(), old)
	}

	for logStart() < end || c.try(&call.GetSubscription{Subscription: sub}).err == nil {
		c.require(c.Loop.Now < began+4*stepRetention, "the messages or the subscription do not expire")
		c.wait(time.Minute)
	}
}

func (c *cluster) stepAndCorrectClocks() {
	nodes, by := c.Nodes[c.rand.IntN(2):], random.Pick(c.rand, clockStep, clockStep, -clockStep)
	step := func(by time.Duration) {
		for _, n := range nodes {
			n.JumpClock(by)
		}
		c.wait(15 * time.Second) // every log records the step
		c.disrupt()
	}
	step(by)
	c.wait(random.Pick(c.rand, 0, 6*time.Minute))
	if c.coin() {
		c.publish(1)
	}
	if len(nodes) < len(c.Nodes) || c.coin() {
		step(-by)
	}
}
