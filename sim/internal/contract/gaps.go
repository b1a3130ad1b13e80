package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// checkGapsHidden compares the ends, counts and lags of topic "t" with the messages that a reader gets.
// No publish or ack may be under way.
func (c *cluster) checkGapsHidden() {
	topic, lags := c.topic("t"), c.subscription().Partitions
	for i, status := range topic.Partitions {
		end, count, lag := status.LogStart, 0, 0
		for _, offset := range c.messageOffsets(status) {
			end = offset + 1
			count++
			if offset >= lags[i].Cursor {
				lag++
			}
		}
		c.equal("end, messages and lag",
			[]any{status.HighWatermark, status.Gaps.Count(status.LogStart, status.HighWatermark), lags[i].Lag},
			[]any{end, count, lag})

		group := topic.Topic.Partitions[i]
		c.eventually("the partition has a leader", func() bool { return c.LeaderOf(group) != nil })
		next := c.awaitLeader(group).Host.Shard().Replica(group).Machine().(*partition.Machine).Next()
		for _, offset := range []model.Offset{end, min(end+1, next), end + (next-end)/2, next} {
			c.checkAtEnd(status.Partition, offset)
		}
		c.refused(model.ReasonOffsetTooNew, &call.Fetch{Topic: "t", Partition: status.Partition, Offset: next + 1})
	}
}

func (c *cluster) messageOffsets(status call.PartitionStatus) (offsets []model.Offset) {
	q := call.Fetch{Topic: "t", Partition: status.Partition, Offset: status.LogStart}
	for {
		r := c.must(new(q)).(*call.FetchResult)
		if len(r.Batches) == 0 {
			return offsets
		}
		for _, v := range r.Batches {
			for offset := max(v.Base(), q.Offset); offset < min(v.Next(), r.Next); offset++ {
				offsets = append(offsets, offset)
			}
		}
		q.Offset = r.Next
	}
}

// checkAtEnd requires that a reader at an offset keeps its position, has no lag, and waits.
func (c *cluster) checkAtEnd(p model.Partition, offset model.Offset) {
	for _, filter := range []string{"", "true"} {
		r := c.must(&call.Fetch{Topic: "t", Partition: p, Offset: offset, Filter: filter}).(*call.FetchResult)
		c.equal("a fetch at the end", []any{len(r.Batches), r.Next, r.HighWatermark}, []any{0, offset, offset})
	}
	const wait = 100 * time.Millisecond
	position := call.Position{Topic: "t", Partition: p,
		Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}, Offset: offset}}
	c.resolves(func() string {
		began := c.Loop.Now
		poll := &call.LocatePartitions{Positions: []call.Position{position}, Poll: true, Wait: wait}
		found := c.must(poll).(*call.LocatePartitionsResult).Positions[0]
		if found.Located == nil {
			return "a poll has no bounds"
		}
		c.equal("a poll at the end, and whether it waits",
			[]any{found.HighWatermark, c.Loop.Now-began >= wait/2}, []any{offset, true})
		return ""
	})
}

// checkCompactedGaps requires that the count of a compacted topic has no more than the offsets that were published.
func (c *cluster) checkCompactedGaps(topic string) {
	const published = 1000 // more than any contract
	status := c.topic(topic).Partitions[0]
	count := status.Gaps.Count(status.LogStart, status.HighWatermark)
	c.require(count < published, "the compacted topic counts %d messages; its gaps are %v", count, status.Gaps)
}
