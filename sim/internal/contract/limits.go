package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// overload sends a burst to a cluster with one small limit. The excess must be throttled and
// have no effect, and the cluster must then accept requests again.
func overload(c *cluster) {
	for limit := range 4 {
		c.overloadOne(limit)
	}
}

func (c *cluster) overloadOne(limit int) {
	const burst, small = 40, 8
	c.start(1, func(n *node.Config) {
		l := &n.Core.Limits
		l.MaxMembers, l.StraightBytes = 2, -1
		*[]*int{&l.Requests, &l.Waiting, &l.UncommittedBytes, &l.JournalQueueBytes}[limit] =
			[]int{small, small, small << 10, small << 10}[limit]
	})
	c.subscribe("s", settings{Mode: c.anyMode()})
	join := func(id model.MemberID) call.Client { return &call.Pull{Subscription: sub, Member: id} }
	c.must(join("a"))
	c.must(join("b"))
	c.refused(model.ReasonThrottled, join("c"))
	c.must(&call.LeaveSubscription{Subscription: sub, Member: "a"})
	c.must(join("c"))
	flood := func(q call.Client) (accepted int) {
		accepted = c.burst(c.anyNode(), burst, model.ReasonThrottled, func(int) call.Client { return q })
		c.require(accepted > 0 && accepted < burst, "limit %d let %d of %d %T pass", limit, accepted, burst, q)
		c.wait(time.Second)
		return accepted
	}
	if countsRequests := limit < 2; countsRequests {
		flood(&call.Fetch{Topic: "t", Wait: time.Second})
		flood(&call.ListSnapshots{Subscription: sub})
	}
	accepted := flood(publishTo(0, batch.Message{Payload: make([]byte, 1<<10)}))
	c.publish(1)
	c.equal("stored messages", len(c.read("t")), accepted+1)
}

// slowConsumers lets one subscription reach an in-flight limit. The limit must be reported,
// and must not delay the publisher or another subscription.
func slowConsumers(c *cluster) {
	const roundTrip = 50 * time.Millisecond // a publish and its delivery take about ten hops of 1 ms
	c.start(1)
	limit, name := 1+c.rand.IntN(5), random.Pick(c.rand, "max_in_flight", "max_in_flight_per_member")
	setLimit := func(n int) {
		if name == "max_in_flight" {
			c.update(settings{MaxInFlight: uint32(n)})
		} else {
			c.update(settings{MaxInFlightMember: uint32(n)})
		}
	}
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.subscribe("fast", settings{Mode: c.anyMode()})
	setLimit(limit)
	slow, fast := c.member(sub), c.member("t/fast")
	c.publish(10)
	c.equal("deliveries up to the limit", slow.pullAll(), span(0, limit))
	fast.ack(fast.pullAll())
	for i := 10; i < 20; i++ {
		start := c.Loop.Now + c.rand.Between(0, 300*time.Millisecond) // the pull is waiting by then
		c.Loop.At(start, func() { c.send(c.anyNode(), publishTo(0, c.messages(1)...)) })
		c.equal("delivery to the other subscription", fast.pull(), span(i, i+1))
		c.require(c.Loop.Now-start < roundTrip, "a message took %v to reach a waiting consumer", c.Loop.Now-start)
		fast.ack(span(i, i+1))
	}
	c.mentions(c.subscription().Partitions[0].Waits, "limit "+name+":")
	var reported []string
	for _, n := range c.Nodes {
		counts := n.Host.Shard().DeliveryLimits()
		for limit, partitions := range counts.All {
			reported = append(reported, slices.Repeat([]string{limit}, partitions)...)
		}
	}
	c.equal("limits in the metrics", reported, []string{name})
	setLimit(limit + 2)
	c.equal("deliveries after raising the limit", slow.pullAll(), span(limit, limit+2))
	slow.ack(span(0, limit+2))
	c.equal("remaining deliveries", slow.drain(), span(limit+2, 20))
}

// largeInputs reaches limits that the seeds' small messages do not.
func largeInputs(c *cluster) {
	random.Pick(c.rand, c.largeBatches, c.largeMessages)()
}

func (c *cluster) manyMessages() {
	const window, count = 10_000, 10_010
	c.options.Harm.MixedSettings = 0 // the filter needs the default limit of acked ranges
	c.start(1)
	c.subscribe("s", settings{Mode: model.ModeShared, MaxInFlightMember: 2 * window})
	messages := make([]batch.Message, count)
	var odd positions
	for i := 1; i < count; i += 2 {
		messages[i].Attributes, odd = []batch.Attribute{{Name: "odd"}}, append(odd, span(i, i+1)...)
	}
	c.must(publishTo(0, messages...))
	m := c.member(sub)
	m.request.MaxMessages = 4000
	c.equal("leased messages", len(m.pullAll()), window)
	c.mentions(c.subscription().Partitions[0].Waits, "limit partition_window")
	m.ack(span(0, window))
	c.equal("messages beyond the window", m.drain(), span(window, count))
	c.update(settings{Filter: "has(attributes.odd)"})
	c.must(&call.Seek{Subscription: sub})
	c.require(slices.Equal(m.drain(), odd), "the filter did not deliver exactly every other message")
	c.manyNacks(window)
}

// largeBatches publishes, at the same time, batches that expand to 3 MiB each.
func (c *cluster) largeBatches() {
	c.start(1, func(n *node.Config) { n.Core.Limits.UncommittedBytes, n.Core.Limits.SegmentQueueBytes = 0, 0 })
	large := []batch.Message{{Payload: make([]byte, 1<<20)}}
	c.refused("messages", publishTo(0, slices.Repeat(large, 9)...))
	q := &call.PublishBatch{Topic: "t",
		Batch: batch.Encode(slices.Repeat(large, 3), batch.Options{Compression: batch.S2, Pack: world.Compress})}
	n := c.anyNode()
	for _, r := range []*response{c.send(n, q), c.send(n, q)} {
		c.require(c.await(r).err == nil, "publishing: %v", r.err)
	}
	r := c.must(&call.Fetch{Topic: "t", Offset: 1, MaxBytes: 3 << 20, Unpacked: true}).(*call.FetchResult)
	c.equal("end of a response of 3 MiB, which includes framing", r.Next, 3)
}

// manyPartitions has more partitions than a node campaigns for, or a pull reads, at once.
func (c *cluster) manyPartitions() {
	const partitions = 70
	c.start(partitions)
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.stallElections()
	c.disrupt()
	m := c.member(sub)
	for _, p := range c.rand.Perm(partitions)[:3] {
		c.must(publishTo(model.Partition(p), c.messages(1)...))
		c.equal("deliveries", m.pull(), positions{{Partition: model.Partition(p)}})
	}
	c.waitsForAllPartitions(partitions)
}

// waitsForAllPartitions checks that a waiting consumer gets a message of any partition promptly, and that its
// node keeps no call open for each of them.
func (c *cluster) waitsForAllPartitions(partitions int) {
	const roundTrip = 50 * time.Millisecond // as in slowConsumers
	c.wait(20 * time.Second)                // leaders return to their preferred nodes
	c.subscribe("waiting", settings{Mode: c.anyMode()})
	m := c.member("t/waiting")
	m.ack(m.pullAll())
	for range 3 {
		p, openCalls := model.Partition(c.rand.IntN(partitions)), 0
		start := c.Loop.Now + c.rand.Between(100*time.Millisecond, 300*time.Millisecond)
		c.Loop.At(start, func() {
			for _, n := range c.Nodes {
				openCalls += n.Host.Shard().Load().Calls
			}
			c.send(c.anyNode(), publishTo(p, c.messages(1)...))
		})
		got := m.pull()
		c.require(len(got) == 1 && got[0].Partition == p, "a message in partition %d was delivered as %v", p, got)
		c.require(c.Loop.Now-start < roundTrip, "a message took %v to reach a waiting consumer", c.Loop.Now-start)
		c.require(openCalls < partitions/4, "a waiting consumer keeps %d calls open", openCalls)
		m.ack(got)
	}
}

// stallElections delays all packets until every group wants to campaign. Only 64 per node may.
func (c *cluster) stallElections() {
	eachLink := func(do func(from, to model.NodeID)) {
		for _, from := range c.IDs {
			for _, to := range c.IDs {
				do(from, to)
			}
		}
	}
	eachLink(c.Net.Hold)
	c.wait(5 * c.options.Timing.Election)
	for _, n := range c.Nodes {
		shard := n.Host.Shard()
		campaigns := slices.DeleteFunc(shard.Replicas(), func(g model.GroupID) bool { return !shard.Replica(g).Campaigns() })
		c.require(len(campaigns) <= 64, "%s runs %d campaigns at a time", n.ID, len(campaigns))
	}
	eachLink(c.Net.Release)
	c.wait(c.options.Timing.Election)
}

// manyNacks nacks one message more than may wait for redelivery.
func (c *cluster) manyNacks(limit int) {
	c.subscribe("ordered", settings{MaxInFlightMember: uint32(2 * limit)})
	m := c.member("t/ordered")
	m.request.MaxMessages = uint32(limit + 1)
	c.require(len(m.pullAll()) > limit, "too few deliveries")
	excess := m.nack(span(0, limit+1), time.Hour)
	excess.Sequence = 1
	c.refused(model.ReasonThrottled, excess)
	c.equal("messages returned by a refused nack",
		c.must(&call.GetSubscription{Subscription: "t/ordered"}).(*call.GetSubscriptionResult).Partitions[0].Returned, 0)
	c.must(m.nack(span(0, limit), time.Hour))
}
