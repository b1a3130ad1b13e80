package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (c *cluster) openProducer(name string) *call.OpenProducerCallResult {
	return c.must(&call.OpenProducerCall{Name: name}).(*call.OpenProducerCallResult)
}

// numbered returns a producer's nth batch of two messages.
func numbered(p *call.OpenProducerCallResult, n int) *call.Publish {
	q := publishTo(0, make([]batch.Message, 2)...)
	q.Producer, q.Epoch, q.Sequence = p.ID, p.Epoch, model.Sequence(2*n)
	return q
}

// stored requires that a publish is the partition's nth batch.
func (c *cluster) stored(q *call.Publish, n int, duplicate bool) {
	c.equal(fmt.Sprintf("producer %d, sequence %d", q.Producer, q.Sequence), c.must(q).(*call.PublishResult).Results[0],
		call.MessageResult{Offset: model.Offset(2 * n), Duplicate: duplicate})
}

// advanceClocks lets time pass while all nodes are down, and waits until they have compared their clocks.
func (c *cluster) advanceClocks(by time.Duration) {
	for _, n := range c.Nodes {
		n.Crash(c.DrawUnsynced(c.rand))
	}
	for _, n := range c.Nodes {
		n.MoveClock(by)
	}
	c.startNodes()
	c.wait(3 * time.Second)
}

// producerMemory checks how long a partition deduplicates: 64 batches and 7 days, or 5 minutes
// when it tracks too many producers.
func producerMemory(c *cluster) {
	c.options.Limits.MaxProducers = 2
	c.start(1)
	idle, busy, late := c.openProducer("idle"), c.openProducer("busy"), c.openProducer("late")
	c.stored(numbered(idle, 0), 0, false)
	for n := range 65 {
		c.stored(numbered(busy, n), 1+n, false)
	}
	c.disrupt()
	c.stored(numbered(busy, 1), 2, true)
	c.refused(model.ReasonSequenceTooOld, numbered(busy, 0))
	c.equal("expected sequence", c.refused(model.ReasonSequenceGap, numbered(busy, 66)).Expected, 130)
	overlap := numbered(busy, 60)
	overlap.Sequence++
	c.refused("producer.sequence", overlap)

	crowded, expiry := c.coin(), 7*24*time.Hour
	if crowded {
		expiry = 5 * time.Minute
	}
	c.stored(numbered(busy, 65), 66, false)
	c.advanceClocks(expiry * 3 / 4)
	c.stored(numbered(busy, 66), 67, false)
	if crowded {
		c.refused(model.ReasonThrottled, numbered(late, 0), &call.OpenProducerCall{Name: "fencing", Fence: true, Topic: "t"})
	}
	c.disrupt()
	c.stored(numbered(idle, 0), 0, true)
	c.stored(numbered(busy, 67), 68, false)
	c.advanceClocks(expiry / 2)
	if crowded {
		c.eventually("a new producer replaces the idle one", func() bool { return c.try(numbered(late, 0)).err == nil })
		c.stored(numbered(late, 0), 69, true)
	} else {
		c.wait(75 * time.Second) // the leader looks once a minute
		q := numbered(idle, 1)
		c.refused(model.ReasonSequenceUnknown, q)
		q.Start = true
		c.stored(q, 69, false)
	}
	c.disrupt()
	c.stored(numbered(busy, 67), 68, true)
	stale := c.askDeposedLeader(numbered(busy, 69), func() { c.stored(numbered(busy, 68), 70, false) })
	isRetriable := stale.err != nil && (stale.err.Code == model.Unavailable || stale.err.Code == model.DeadlineExceeded)
	c.require(isRetriable, "a deposed leader responds to the next batch with %v", stale.err)
	c.must(&call.OpenProducerCall{Name: "busy", Fence: true, Topic: "t"})
	c.refused(model.ReasonFenced, numbered(busy, 70))
}

// askDeposedLeader sends a request to the leader of "t" after that has missed an election and a change.
func (c *cluster) askDeposedLeader(q call.Client, change func()) *response {
	c.settle()
	n, _ := c.leaderOf("t")
	c.eachLink(n, c.CutBoth)
	n.Pause()
	c.avoid = n
	change()
	n.Resume()
	got := c.await(c.send(n, q))
	c.eachLink(n, c.HealBoth)
	c.avoid = nil
	c.settle()
	return got
}
