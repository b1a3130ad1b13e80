package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// descriptions compares GetTopic, GetSubscription and the metrics with what the client did.
func descriptions(c *cluster) {
	c.start(1)
	times := c.describeTopic()
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		c.subscribe("s", settings{Mode: mode, MinBackoff: time.Second / 2, MaxBackoff: time.Second})
		c.describeProgress(times)
		c.describeDelays()
		c.admin(&call.DeleteSubscription{Subscription: sub})
	}
}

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

// describeTopic publishes batches and returns each message's append time.
func (c *cluster) describeTopic() (times []model.Wall) {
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
	return times
}

// describeProgress pulls under a limit of the request, and acks in random order.
func (c *cluster) describeProgress(times []model.Wall) {
	m, end, size := c.member(sub), len(times), c.topic("t").Partitions[0].Bytes
	limit := 1 + c.rand.IntN(5)
	m.request.MaxInFlight, m.request.Static = uint32(limit), c.coin()
	c.equal("deliveries up to the request's limit", m.pullAll(), span(0, limit))
	m.request.MaxInFlight = 0
	c.equal("remaining deliveries", m.pullAll(), span(limit, end))
	acked, oldest := make([]bool, end+1), append(slices.Clone(times), 0)
	for i, offset := range c.rand.Perm(end) {
		began := c.Loop.Now
		m.ack(span(offset, offset+1))
		acked[offset] = true
		s, cursor, leased := c.subscription(), slices.Index(acked, false), end-1-i
		p := s.Partitions[0]
		c.equal("cursor, lag, end, leased, returned, oldest time, bytes and blocker",
			[]any{p.Cursor, p.Lag, p.HighWatermark, p.Leased, p.Returned, p.OldestTime, p.Bytes, p.Waits},
			[]any{cursor, end - cursor, end, leased, 0, oldest[cursor], size, ""})
		c.equal("members", len(s.Description.Members), 1)
		mb := s.Description.Members[0]
		c.equal("member", []any{mb.ID, mb.Static, mb.Leased, mb.StalledFor}, []any{"m", m.request.Static, leased, "0s"})
		c.require(mb.IdleFor > 0 && time.Duration(mb.IdleFor) <= c.Loop.Now-began, "idle for %d ns after an ack", mb.IdleFor)
		c.equal("generation", s.Description.Generation, m.last.Generation)
	}
}

// describeDelays nacks one message repeatedly. Each delay must be reported and must end on time.
func (c *cluster) describeDelays() {
	const slack = 100 * time.Millisecond
	m := c.member(sub)
	m.request.Wait = 5 * time.Second
	last := int(c.subscription().Partitions[0].HighWatermark) - 1
	held := span(last, last+1)
	c.must(&call.Seek{Subscription: sub, To: model.Start{Kind: model.StartOffsets}, Offsets: held})
	c.equal("first delivery", m.pull(), held)
	for i, d := range []struct{ requested, want time.Duration }{
		{0, time.Second / 2}, {0, time.Second}, {0, time.Second}, {1500 * time.Millisecond, 1500 * time.Millisecond},
	} {
		began := c.Loop.Now
		c.must(m.nack(held, d.requested))
		p := c.subscription().Partitions[0]
		left := subscription.RedeliveryIn(p.Waits)
		c.require(left <= d.want && left > d.want-slack, "%q describes a delay of %v", p.Waits, d.want)
		c.equal("leased and returned messages", []any{p.Leased, p.Returned}, []any{0, i + 1})
		c.equal("redelivery", m.pull(), held)
		took := c.Loop.Now - began
		c.require(took >= d.want && took < d.want+slack, "a delay of %v took %v", d.want, took)
		c.equal("attempt", m.last.Ranges[0].Attempt, i+2)
	}
}
