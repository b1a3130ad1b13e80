package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// costsAtMost requires that the nodes send at most limit packets while run runs.
func (c *cluster) costsAtMost(what string, limit int, run func()) {
	sent := func() (packets int) {
		for _, n := range c.Nodes {
			packets += n.SentPackets
		}
		return packets
	}
	before := sent()
	run()
	c.require(sent()-before <= limit, "%s cost %d packets; want at most %d", what, sent()-before, limit)
}

// traffic checks that waiting costs almost no packets, and a message only its replication.
func traffic(c *cluster) {
	const messages, wait = 50, 3 * time.Second
	c.options.Harm.MixedSettings = 0
	c.start(1)
	c.subscribe("s", settings{MaxInFlight: 1})
	c.subscribe("shared", settings{Mode: model.ModeShared, MaxInFlight: 1})
	c.wait(20 * time.Second) // leaders return to their preferred nodes
	c.costsAtMost("an idle cluster", 110, func() { c.wait(wait) })
	coordinator := c.awaitLeader(c.subscription().Subscription.Coordinator)
	remote := c.Nodes[(coordinator.Index+1)%3]
	refs := []string{sub, "t/shared"}
	pulls := func(sequence uint64) {
		began := c.Loop.Now
		c.burst(remote, 2, nil, func(i int) call.Client {
			return &call.Pull{Subscription: refs[i], Member: "m", PullSequence: sequence, Wait: wait}
		})
		took := c.Loop.Now - began
		c.require(took >= wait && took < wait+wait/10, "pulls with a wait of %v took %v", wait, took)
	}
	c.costsAtMost("pulls of an empty topic", 200, func() { pulls(1) })
	leader := c.Node(c.topic("t").Partitions[0].Leader)
	publish := func(int) call.Client { return publishTo(0, c.messages(1)...) }
	c.costsAtMost("sequential publishes", 4*messages+30, func() {
		for range messages {
			c.burst(leader, 1, nil, publish)
		}
	})
	for _, ref := range refs {
		m := c.member(ref)
		m.request.PullSequence = 1
		c.equal("deliveries", m.pull(), span(0, 1))
	}
	c.costsAtMost("pulls at the in-flight limit", 140, func() { pulls(3) })

	// A node that shuts down transfers its leaderships, so no request waits for an election.
	began, other := c.Loop.Now, c.Nodes[(leader.Index+1)%3]
	leader.Stop(func() {})
	for stopped := false; !stopped; {
		stopped = !leader.Up
		c.burst(other, 1, nil, publish)
	}
	c.subscription()
	c.require(c.Loop.Now-began < c.options.Timing.Election/2, "a shutdown delayed requests for %v", c.Loop.Now-began)
	c.startNodes()

	leader = c.Node(c.topic("t").Partitions[0].Leader)
	leader.Crash(config.LoseUnsynced)
	c.costsAtMost("a request without a leader", 100, func() {
		c.send(c.anyNode(), &call.Fetch{Topic: "t", Offset: model.Offset(c.sent)})
		c.wait(c.options.Timing.Election / 2)
	})
	c.startNodes()
}
