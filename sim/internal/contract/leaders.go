package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// leaderOf returns the node that leads a topic's first partition, or nil.
func (c *cluster) leaderOf(topic string) (*world.Node, model.GroupID) {
	if catalog := c.anyNode().Host.Shard().Catalog(); catalog != nil {
		if t, ok := catalog.Topic(topic); ok {
			return c.LeaderOf(t.Partitions[0]), t.Partitions[0]
		}
	}
	return nil, 0
}

func (c *cluster) log(topic string) *partition.Machine {
	if n, g := c.leaderOf(topic); n != nil {
		return n.Host.Shard().Replica(g).Machine().(*partition.Machine)
	}
	return nil
}

// failLeader crashes or isolates the leader of a topic's first partition, and heals the fault.
func (c *cluster) failLeader(topic string) {
	n, _ := c.leaderOf(topic)
	if n == nil {
		return
	}
	if c.coin() {
		n.Crash(c.DrawUnsynced(c.rand))
		c.wait(c.rand.Between(0, 3*time.Second))
		c.startNodes()
		return
	}
	c.eachLink(n, c.CutBoth)
	c.wait(c.rand.Between(time.Second, 4*time.Second))
	c.eachLink(n, c.HealBoth)
	c.settle()
}
