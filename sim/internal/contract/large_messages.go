package contract

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// largeMessages takes a message of the maximum size along one of the paths that copy messages.
func (c *cluster) largeMessages() {
	random.Pick(c.rand, c.largeCatchUp, c.largeDeadLetter, c.largeRestore)()
}

// allowLargeMessages raises the limit of "t" and returns a message at the size and attribute limits.
func (c *cluster) allowLargeMessages() (m batch.Message) {
	for i := range model.MaxLargeAttributes {
		m.Attributes = append(m.Attributes, batch.Attribute{Name: fmt.Sprintf("a%02d", i)})
	}
	c.refused("messages[0].attributes", publishTo(0, m))
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{MaxMessageBytes: model.MaxLargeMessageBytes}})
	size := model.MaxLargeMessageBytes + batch.Overhead - m.Size()
	m.Payload = bytes.Repeat([]byte("payload"), size/7+1)[:size+1]
	c.refused("messages[0]", publishTo(0, m))
	m.Payload = m.Payload[:size]
	c.refused("messages", publishTo(0, m, m))
	return m
}

func (c *cluster) requireOnly(topic string, want batch.Message) {
	got := c.read(topic)
	c.require(len(got) == 1 && bytes.Equal(got[0].Payload, want.Payload) &&
		slices.Contains(got[0].Attributes, want.Attributes[len(want.Attributes)-1]),
		"%s has %d messages; want only the large one, unchanged", topic, len(got))
}

func (c *cluster) largeCatchUp() {
	c.start(2)
	m := c.allowLargeMessages()
	c.anyNode().Crash(config.LoseUnsynced)
	c.wait(5 * time.Second)
	n := c.anyNode()
	// The second publish waits for the first, which can leave the disk queues full.
	stored := 0
	for p, r := range []*response{c.send(n, publishTo(0, m)), c.send(n, publishTo(1, m))} {
		if c.await(r).err == nil {
			stored++
			continue
		}
		c.failed("concurrent publish", r.err, model.ReasonThrottled)
		c.eventually("a retry succeeds", func() bool { return c.try(publishTo(model.Partition(p), m)).err == nil })
	}
	c.require(stored > 0, "both publishes were throttled")
	c.startNodes()
	c.requireOnly("t", m)
}

func (c *cluster) largeDeadLetter() {
	c.start(1)
	m := c.allowLargeMessages()
	c.admin(&call.CreateTopic{Name: "dead"})
	c.subscribe("s", settings{Mode: c.anyMode(), MaxAttempts: 1, DeadLetterTopic: "dead", Filter: "has(attributes.a99)"})
	c.must(publishTo(0, m))
	consumer := c.member(sub)
	c.eventually("a delivery", func() bool { return len(consumer.pull()) > 0 })
	c.must(&call.Nack{Subscription: sub, Member: "m", Generation: consumer.last.Generation, Offsets: span(0, 1),
		Deliveries: consumer.deliveries(span(0, 1))})
	c.wait(c.rand.Between(0, 20*time.Millisecond))
	c.disrupt()
	c.equal("deliveries after the last attempt", len(consumer.drain()), 0)
	c.requireOnly("dead", m)
}

func (c *cluster) largeRestore() {
	c.startTiered()
	m := c.allowLargeMessages()
	c.must(publishTo(0, m))
	c.eventually("the message is evicted", func() bool { return c.Objects.Unfinished() == "" })
	c.restoreLatest()
	c.equal("restored limit", c.topic("t").Topic.Settings.MaxMessageBytes, model.MaxLargeMessageBytes)
	c.requireOnly("t", m)
}
