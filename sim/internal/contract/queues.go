package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// burst sends requests to a node at the same time, and returns how many succeed. The others must
// fail as described at failed.
func (c *cluster) burst(n *world.Node, count int, want any, request func(i int) call.Client) (accepted int) {
	responses := make([]*response, count)
	for i := range responses {
		responses[i] = c.send(n, request(i))
	}
	for _, r := range responses {
		if c.await(r).err == nil {
			accepted++
		} else {
			c.failed("request of a burst", r.err, want)
		}
	}
	return accepted
}

// fullQueues reaches the limits on acked ranges and on downloads.
func fullQueues(c *cluster) {
	c.options.Harm.MixedSettings = 0 // other limits would apply first
	c.acksAtTheRangeLimit()
	c.downloads()
}

// downloads reads more evicted blocks at once than a node may download. The audits check the limit.
func (c *cluster) downloads() {
	const count = 48
	c.options.Limits.ObjectBlockBytes, c.options.Limits.SegmentBytes = 1, 1
	c.startTiered()
	var published []batch.Message
	for range count {
		published = append(published, c.publish(1)...)
	}
	c.resolves(c.Objects.Unfinished)
	c.wait(2 * c.options.Timing.BackupEvery)
	p := c.topic("t").Partitions[0]
	c.require(p.Tier != nil, "the partition has no tier status: %v", p.Err)
	c.equal("tier status", *p.Tier,
		call.TierStatus{LocalStart: count, TieredEnd: count, BackupEnd: count, TieredBytes: p.Bytes})
	c.restart(c.Nodes...) // empties the caches
	c.wait(time.Second)
	c.Objects.Stalled = true
	c.Loop.After(time.Second/2, c.Objects.Heal)
	n := c.anyNode()
	c.equal("successful reads", c.burst(n, count, nil, func(i int) call.Client {
		return &call.Fetch{Topic: "t", Offset: model.Offset(i), MaxMessages: 1, MaxBytes: 1}
	}), count)
	c.equal("messages", c.read("t"), published)
}
