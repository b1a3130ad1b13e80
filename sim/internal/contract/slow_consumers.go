package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/random"
)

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
