//go:build integration

package handlertest

import (
	"fmt"
	"strings"
	"time"
)

// pubsubLease is how long Google's libraries lease a message at a time. By default, those of a killed member could wait
// for a minute.
const pubsubLease = 15 * time.Second

// createBehindBalancer limits each connection to a rate, unless that is 0.
func (c *testCase) createBehindBalancer(s setup, bytesPerSecond int) {
	c.balancer = startBalancer(c.t, c.cluster.Addresses(), bytesPerSecond)
	c.createForScripts(s)
}

func withShortLease(s settings) settings {
	s.LeaseMs = int(pubsubLease.Milliseconds())
	return s
}

// pubsubNacks has a member nack while it has later messages of the key, and another one is waiting for work.
func pubsubNacks(c *testCase) {
	c.createBehindBalancer(setup{partitions: 1}, 0)
	for range 2 {
		c.start(withShortLease(settings{DelayMs: 300, NackPercent: 20}), nil)
	}
	c.await("both members pull", func() bool {
		s, err := c.describe()
		return err == nil && len(s.GetMembers()) >= 2
	})
	c.publishBacklog(good, 40, 8)
	c.finish()
}

// pubsubChurn has members nack, join, leave, die and reconnect, while messages arrive.
//
// No member is frozen, and nobody seeks: Google's libraries cannot stop a handler whose lease has ended.
func pubsubChurn(exactlyOnce bool) func(*testCase) {
	return func(c *testCase) {
		c.createBehindBalancer(setup{isExactlyOnce: exactlyOnce}, 0)
		c.publishBacklog(good, 60, 12)
		start := func() *worker {
			return c.start(withShortLease(settings{
				DelayMs:     []int{10, 50, 150}[c.random.IntN(3)],
				NackPercent: []int{0, 5, 20}[c.random.IntN(3)],
				ExactlyOnce: exactlyOnce,
			}), nil)
		}
		members := []*worker{start(), start()}
		publisher := c.start(settings{Form: "publish", Keys: 12, DelayMs: 40}, nil)
		for end := time.Now().Add(churnTime); time.Now().Before(end); {
			time.Sleep(time.Duration(500+c.random.IntN(1500)) * time.Millisecond)
			switch action := c.random.IntN(6); {
			case action < 2:
				c.balancer.disconnect()
			case action < 4 || len(members) < 2:
				members = append(members, start())
			case action == 4:
				members[0].beginStop()
				members = members[1:]
			default:
				members[0].kill()
				members = members[1:]
			}
		}
		c.endChurn(publisher, withShortLease(settings{NackPercent: 2, ExactlyOnce: exactlyOnce}))
	}
}

// pubsubSlowLink has a backlog that takes more than two leases to arrive at 1 Mbit/s. No message may expire unread.
func pubsubSlowLink(c *testCase) {
	c.createBehindBalancer(setup{}, 125_000)
	padding := map[string]string{}
	for i := range 8 {
		padding[fmt.Sprint("padding", i)] = strings.Repeat("x", 1000)
	}
	c.attributes = func() map[string]string { return padding }
	c.publishBacklog(good, 600, 60)
	c.start(withShortLease(settings{DelayMs: 10}), nil)
	c.finish()
	c.checkNoRedeliveries()
}

// pubsubFull fills Python's library, which then stops reading until 200 of its 1,000 messages are done. Its ten threads
// need more than two leases for that.
func pubsubFull(c *testCase) {
	c.createBehindBalancer(setup{}, 0)
	c.publishBacklog(good, 1200, 1200)
	slow := c.start(withShortLease(settings{DelayMs: 2000}), nil)
	time.Sleep(2 * pubsubLease)
	c.checkNoRedeliveries()
	c.start(withShortLease(settings{}), nil)
	c.stop(slow)
	c.finish()
}

func (c *testCase) checkNoRedeliveries() {
	for _, p := range must(c.describe())(c.t).GetPartitions() {
		if p.GetRedeliveries() > 0 {
			c.t.Errorf("partition %d has had %d redeliveries", p.GetPartition(), p.GetRedeliveries())
		}
	}
}
