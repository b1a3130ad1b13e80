package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// usage adds up the nodes' partition metrics.
func (c *cluster) usage() (sum partition.Usage) {
	for _, n := range c.Nodes {
		for _, g := range n.Host.Shard().Health().Groups {
			sum.PublishedMessages += g.PublishedMessages
			sum.PublishedBytes += g.PublishedBytes
			sum.ReadBytes += g.ReadBytes
			sum.LocalBytes += g.LocalBytes
		}
	}
	return sum
}

// descriptions compares a topic's sizes, offsets at exact times and metrics with what was published.
func descriptions(c *cluster) {
	c.start(1)
	var times []model.Wall
	var size uint64
	for range 6 {
		count := 2 + c.rand.IntN(3)
		b := batch.Encode(c.messages(count), batch.Options{})
		r := c.must(&call.PublishBatch{Topic: "t", Batch: b}).(*call.PublishBatchResult)
		times, size = append(times, slices.Repeat([]model.Wall{r.AppendTime}, count)...), size+uint64(len(b))
	}
	c.resolves(c.Diverging)
	c.read("t")
	c.equal("metrics", c.usage(), partition.Usage{PublishedMessages: uint64(len(times)), PublishedBytes: size,
		ReadBytes: size, LocalBytes: 3 * size})
	c.wait(time.Second) // for a checkpoint
	c.disrupt()
	for _, t := range slices.Compact(slices.Clone(times)) {
		for _, at := range []model.Wall{t, t + 1} {
			q := &call.GetTopic{Name: "t", Locate: &model.Start{Kind: model.StartTime, Time: at}}
			p := c.must(q).(*call.GetTopicResult).Partitions[0]
			c.require(p.Located != nil, "no offset for a time: %v", p.Err)
			want, _ := slices.BinarySearch(times, at)
			c.equal("offset at a time, start, end and bytes", []any{*p.Located, p.LogStart, p.HighWatermark, p.Bytes},
				[]any{want, 0, len(times), size})
		}
	}
	c.subscribe("s", settings{})
	c.equal("bytes of the subscription", c.subscription().Partitions[0].Bytes, size)
}
