package contract

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func (c *cluster) status(n *world.Node) *call.GetClusterResult {
	r := c.await(c.send(n, &call.GetCluster{}))
	c.require(r.err == nil, "GetCluster: %v", r.err)
	s := r.result.(*call.GetClusterResult)
	c.require(s.Self == n.ID && len(s.Nodes) == len(c.Nodes), "%s reports %+v", n.ID, s)
	return s
}

// awaitStatus waits until the leader of "t" reports itself, the running nodes, and whether
// all replicas are healthy.
func (c *cluster) awaitStatus(healthy bool) {
	c.eventually(fmt.Sprintf("the status shows healthy=%t", healthy), func() bool {
		t := c.topic("t")
		p, leader := t.Partitions[0], c.LeaderOf(t.Topic.Partitions[0])
		if leader == nil || p.Leader != leader.ID || p.AtRisk == healthy {
			return false
		}
		id, _ := leader.Host.Shard().ClusterID()
		c.equal("cluster ID", model.FormatClusterID(id), fmt.Sprintf("%016x", c.Objects.ClusterID))
		s := c.status(leader)
		wrong := func(n call.NodeStatus) bool { return n.Reachable != c.Node(n.ID).Up || n.DiskLow }
		return !slices.ContainsFunc(s.Nodes, wrong) && slices.ContainsFunc(s.Groups, func(g call.GroupStatus) bool {
			return g.ID == t.Topic.Partitions[0] && g.Leader == leader.ID && g.Complete == healthy
		})
	})
}

// checkReports waits until the status and the alerts agree with the truth.
func (c *cluster) checkReports() {
	observer := c.anyNode()
	c.resolves(func() string { return world.CompareReports(c.World, observer) })
}
