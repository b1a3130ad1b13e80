package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// fairDispatch checks that failing messages starve no other messages in shared mode.
func fairDispatch(c *cluster) {
	partitions := 1 + c.rand.IntN(3)
	c.start(uint32(partitions))
	c.failingMessages(partitions)
}

// sharedMember returns a native member or one with detached leases, as the Pub/Sub API uses.
func (c *cluster) sharedMember(keyOrdered bool) *member {
	c.subscribe("s", settings{Mode: model.ModeShared, KeyOrdered: keyOrdered})
	m := c.member(sub)
	if c.coin() {
		m.request.Detached = &call.Detached{Lease: 10 * time.Minute}
	}
	return m
}

func (c *cluster) keyed(n int, key func(i int) string) []batch.Message {
	messages := c.messages(n)
	for i := range messages {
		messages[i].Key = []byte(key(i))
	}
	return messages
}

// failingMessages pulls one message at a time. The first of each partition always fail, and the others
// fail once.
func (c *cluster) failingMessages(partitions int) {
	const good = 4 // per partition
	m, bad := c.sharedMember(c.coin()), 1+c.rand.IntN(2)
	m.request.MaxMessages = 1
	for p := range partitions {
		c.must(publishTo(model.Partition(p), c.keyed(bad+good, func(i int) string { return fmt.Sprint(i) })...))
	}
	seen, left := map[call.PartitionOffset]int{}, partitions*(bad+good)
	for pulls := 0; left > 0; pulls++ {
		c.require(pulls < 40*partitions*(bad+good), "%d messages were not redelivered in %d pulls: %v", left, pulls, seen)
		for _, at := range m.pull() {
			if seen[at]++; seen[at] == 2 {
				left--
			}
			if seen[at] == 1 || at.Offset < model.Offset(bad) {
				c.must(m.nack(positions{at}, call.AtOnce))
			} else {
				m.ack(positions{at})
			}
		}
	}
}
