package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// wipedFounder grows a cluster from one node, and restarts that node with an empty directory and
// unchanged flags. It must rejoin. If its peers reach it only after it has created a second
// cluster, it must stop and stay stopped until the operator rebuilds it.
func (c *cluster) wipedFounder() {
	c.options.Nodes, c.options.Operator.Discover = 1, 200*time.Millisecond
	c.options.Operator.Placement.RepairAfter = 10 * time.Minute
	c.create()
	c.startNodes()
	founder := c.Nodes[0]
	c.AddNode()
	c.AddNode()
	c.resolves(func() string {
		if why := c.Unsettled(); why != "" {
			return why
		}
		return c.Unbalanced()
	})
	c.admin(&call.CreateTopic{Name: "t"})
	published := c.publish(2)
	cluster, _ := founder.Host.Shard().ClusterID()

	founder.Crash(config.LoseUnsynced)
	founder.Wipe()
	founder.Harm.Unchecked = true
	if c.coin() {
		c.createSecondCluster(founder)
		founder.Wipe()
	}
	founder.Start()
	c.wait(3 * time.Second)
	c.require(founder.Up, "%s has stopped instead of rejoining", founder.ID)
	id, joined := founder.Host.Shard().ClusterID()
	c.require(!joined || id == cluster, "%s created a second cluster", founder.ID)
	c.settle()
	c.awaitStatus(true)
	c.equal("messages", c.read("t"), published)
}

func (c *cluster) createSecondCluster(founder *world.Node) {
	for _, n := range c.Nodes[1:] {
		c.Net.CutBoth(founder.ID, n.ID)
	}
	founder.Start()
	c.eventually("the isolated node creates a cluster", founder.Host.Shard().Ready)
	c.Net.HealAll(c.IDs)
	c.wait(3 * time.Second)
	c.require(!founder.Up, "%s still serves a second cluster", founder.ID)
	c.checkReports()
	founder.Start()
	c.require(!founder.Up, "%s starts again as a second cluster", founder.ID)
}
