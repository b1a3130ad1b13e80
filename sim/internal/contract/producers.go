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

// deposedLeader sends a producer's next batch to a leader that has missed an election and the batch before.
func deposedLeader(c *cluster) {
	c.start(1)
	p := c.openProducer("p")
	c.stored(numbered(p, 0), 0, false)
	c.settle()
	n, _ := c.leaderOf("t")
	c.eachLink(n, c.CutBoth)
	n.Pause()
	c.avoid = n
	c.stored(numbered(p, 1), 1, false)
	n.Resume()
	err := c.await(c.send(n, numbered(p, 2))).err
	isRetriable := err != nil && (err.Code == model.Unavailable || err.Code == model.DeadlineExceeded)
	c.require(isRetriable, "a deposed leader responds to the next batch with %v", err)
	c.eachLink(n, c.HealBoth)
}
