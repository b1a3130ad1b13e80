package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const repairAfter = 2 * time.Second

// plan returns the reconciler's status, whose totals must match its list of moves.
func (c *cluster) plan() *call.RebalanceStatus {
	s := c.must(&call.GetRebalance{}).(*call.RebalanceStatus)
	var listed [call.MoveQueued + 1]uint32
	for _, m := range s.Moves {
		listed[m.State]++
		c.require(m.Name != "" && m.Reason != "" && (m.State != call.MoveBlocked || m.Blocker != ""), "move %+v", m)
	}
	c.equal("running, blocked and queued moves", listed[1:], []uint32{s.Running, s.Blocked, s.Queued})
	return s
}

func (c *cluster) replicaNodes() (nodes [][]model.NodeID) {
	for _, p := range c.topic("t").Partitions {
		nodes = append(nodes, slices.Sorted(slices.Values(p.Replicas)))
	}
	return nodes
}

// awaitBalance waits for an even placement. No node may receive more than four replicas at a time.
func (c *cluster) awaitBalance() {
	c.resolves(func() string {
		incoming := map[model.NodeID]int{}
		for _, m := range c.plan().Moves {
			if m.State == call.MoveRunning && m.To != "" && !m.Leader && m.Group != model.MetaGroup {
				incoming[m.To]++
				c.require(incoming[m.To] <= 4, "%s receives more than four replicas at a time", m.To)
			}
		}
		return c.Unbalanced()
	})
}

// rebalanceControl checks the operator's commands of docs/operations/cluster.md.
func rebalanceControl(c *cluster) {
	c.options.Operator.Placement.RepairAfter = repairAfter
	c.start(8)
	published := c.publish(3)
	c.awaitBalance()
	resize := func(topic string, partitions, replicas uint32) call.Client {
		return admin(&call.ResizeTopic{UpdateTopic: call.UpdateTopic{Name: topic, Partitions: partitions,
			Settings: model.TopicSettings{Replicas: replicas}}})
	}
	c.refused("pause", admin(&call.UpdateRebalance{Pause: true, Resume: true}))
	c.refused(model.NotFound, admin(&call.UpdateRebalance{Pause: true, UnpinTopic: "missing"}), resize("missing", 0, 1))
	c.refused(model.FailedPrecondition, resize("t", 0, 5), resize("t", 1, 1))
	c.admin(&call.UpdateRebalance{ResetFailures: true})
	c.require(!c.plan().Paused && c.topic("t").Topic.Settings.Replicas == 3, "a refused request took effect")

	c.admin(&call.UpdateRebalance{Pause: true})
	added := c.AddNode()
	c.settle()
	c.admin(&call.MovePartition{Topic: "t", From: c.Nodes[c.rand.IntN(3)].ID, To: added.ID})
	c.settle()
	before := c.replicaNodes()
	c.require(slices.Contains(before[0], added.ID), "a manual move left the partition on %v", before[0])
	c.disrupt()
	c.equal("pinned partitions", c.plan().Pinned, 1)
	c.admin(&call.UpdateRebalance{UnpinTopic: "t"})
	c.wait(2 * repairAfter)
	s := c.plan()
	c.require(s.Paused && s.Pinned == 0 && s.Running == 0 && len(s.Moves) > 0, "status during a pause: %+v", s)
	c.equal("placement during a pause", c.replicaNodes(), before)
	c.admin(&call.UpdateRebalance{Resume: true})
	c.awaitBalance()

	c.admin(&call.UpdateRebalance{Pause: true})
	spare := c.AddNode()
	c.settle()
	c.must(resize("t", 0, 5))
	c.require(c.topic("t").Partitions[0].AtRisk, "a partition with three of five replicas is not at risk")
	c.refused(model.FailedPrecondition, admin(&call.DrainNode{Node: spare.ID}), admin(&call.RemoveNode{Node: spare.ID}))
	c.admin(&call.UpdateRebalance{Resume: true})
	c.awaitBalance()
	c.awaitStatus(true)
	c.equal("messages", c.read("t"), published)
}
