//go:build integration

package handlertest

import (
	"testing"
	"time"
)

// TestIntegrationPubsubUnreadMessages checks that no message expires while it waits for a library to read it.
func TestIntegrationPubsubUnreadMessages(t *testing.T) {
	installLibraries(t)
	buildWorkers(t, 0)
	r := &run{site: startSite(t, versions{nodes: *nodesFlag, isPubsub: true}), seed: uint64(*firstSeed)}
	cases := map[string]func(*testCase){"full-python": (*testCase).pubsubFull}
	for language := range pubsubPrograms {
		cases["slow-"+language] = func(c *testCase) { c.pubsubSlowLink(language) }
	}
	r.play(t, cases)
}

func (c *testCase) useOnly(language string) {
	c.run = &run{site: c.site, seed: c.seed, languages: []string{language}}
}

// pubsubSlowLink has a backlog that takes more than two leases to arrive at 1 Mbit/s.
func (c *testCase) pubsubSlowLink(language string) {
	c.useOnly(language)
	c.balancer = startBalancer(c.t, c.cluster.Addresses(), 125_000)
	c.createTopic(c.topic, 4)
	c.createThroughPubsub(false)
	c.publishPadded(60, 600, 8000)
	c.start(settings{DelayMs: 10})
	c.finish()
	c.checkNoRedeliveries()
}

// pubsubFull fills Python's library, which then stops reading until 200 of its 1,000 messages are done. Its ten threads
// need more than two leases for that.
func (c *testCase) pubsubFull() {
	c.useOnly("python")
	c.balancer = startBalancer(c.t, c.cluster.Addresses(), 0)
	c.createTopic(c.topic, 4)
	c.createThroughPubsub(false)
	c.publish(1200, 1200)
	slow := c.start(settings{DelayMs: 2000})
	time.Sleep(2 * pubsubLease)
	c.checkNoRedeliveries()
	c.start(settings{})
	c.stop(slow)
	c.finish()
}

func (c *testCase) checkNoRedeliveries() {
	for _, p := range must(c.state())(c.t).GetPartitions() {
		if p.GetRedeliveries() > 0 {
			c.t.Errorf("partition %d has had %d redeliveries", p.GetPartition(), p.GetRedeliveries())
		}
	}
}
