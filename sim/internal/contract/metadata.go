package contract

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// placement checks where replicas and keys go, and that a recreated topic reuses no ID.
func placement(c *cluster) {
	c.options.Nodes = 3 + c.rand.IntN(3)
	partitions := 1 + c.rand.Uint32N(12)
	c.start(partitions)
	old, held := c.topic("t"), make([]int, len(c.Nodes))
	for _, p := range old.Partitions {
		c.equal("nodes of a partition", len(slices.Compact(slices.Sorted(slices.Values(p.Replicas)))), 3)
		for _, id := range p.Replicas {
			held[c.Node(id).Index]++
		}
	}
	c.require(slices.Max(held)-slices.Min(held) <= 1, "the nodes hold %v replicas", held)
	used := map[model.Partition]bool{}
	for _, m := range c.messages(int(partitions)) {
		r := c.await(c.send(c.Nodes[0], &call.Publish{Topic: "t", Messages: []batch.Message{m, {Key: m.Payload}}}))
		c.require(r.err == nil, "publishing: %v", r.err)
		results := r.result.(*call.PublishResult).Results
		used[results[0].Partition] = true
		c.equal("partition of a key", results[1].Partition, batch.PartitionFor(m.Payload, partitions, model.Murmur2))
	}
	c.equal("partitions that got a message without a key", len(used), partitions)
	c.subscribe("s", settings{})
	oldID := c.subscription().Subscription.ID
	c.admin(&call.DeleteTopic{Name: "t", Force: true})
	c.disrupt()
	c.admin(&call.CreateTopic{Name: "t"})
	c.refused(model.NotFound, &call.GetSubscription{Subscription: sub})
	c.subscribe("s", settings{})
	t := c.topic("t").Topic
	c.require(t.ID > old.Topic.ID && t.Partitions[0] > slices.Max(old.Topic.Partitions) &&
		c.subscription().Subscription.ID > oldID, "the recreated topic or subscription reuses an ID")
	c.equal("messages of the recreated topic", len(c.read("t")), 0)
	c.eventually("the deleted topic's messages leave the disks", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
			file, _ := findInSegments(n, []byte("message-"))
			return file != ""
		})
	})
}

// clusterStatus compares the reported status with the cluster while a node fails and loses its disk.
func clusterStatus(c *cluster) {
	c.create()
	c.Nodes[0].Start()
	_, joined := c.Nodes[0].Host.Shard().ClusterID()
	c.require(!joined && c.status(c.Nodes[0]).ClusterVersion == 0, "one node of three created a cluster")
	c.awaitHealth(2, 0, 0)
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t"})
	c.admin(&call.CreateTopic{Name: "single", Settings: model.TopicSettings{Replicas: 1}})
	c.settle()
	published := c.publish(3)
	c.awaitStatus(true)
	c.awaitHealth(0, 0, 0)
	victim := c.Node(c.topic("single").Partitions[0].Leader)
	other, third := c.Nodes[(victim.Index+1)%3].ID, c.Nodes[(victim.Index+2)%3].ID
	move := func(topic string, p model.Partition, from, to model.NodeID) call.Client {
		return admin(&call.MovePartition{Topic: topic, Partition: p, From: from, To: to})
	}
	c.refused(model.NotFound, move("missing", 0, other, third), move("single", 0, victim.ID, "n9"),
		admin(&call.RebuildNode{Node: "n9"}))
	c.refused("partition", move("single", 1, victim.ID, other))
	c.refused(model.FailedPrecondition, move("single", 0, other, third), admin(&call.RemoveNode{Node: other}),
		&call.TransferPartition{Topic: "single", To: other})
	victim.Crash(config.LoseUnsynced)
	c.awaitStatus(false)
	c.wait(10 * time.Second) // gateways count a node as absent only after a period of silence
	c.checkReports()
	c.refused(model.FailedPrecondition, admin(&call.RebuildNode{Node: other}))
	c.awaitHealth(2, 4, 1) // the groups are metadata, a coordinator and two partitions
	c.Node(other).Crash(config.LoseUnsynced)
	c.awaitHealth(2, 4, 4)
	c.checkReports()
	c.Node(other).Start()
	victim.Wipe()
	victim.Start()
	c.eventually("the unreplicated partition is reported as lost", func() bool {
		err := c.topic("single").Partitions[0].Err
		return err != nil && strings.Contains(err.Message, "lost")
	})
	c.refused(model.FailedPrecondition, move("single", 0, victim.ID, other))
	c.admin(&call.DeleteTopic{Name: "single"})
	c.settle()
	c.awaitStatus(true)
	c.equal("messages", c.read("t"), published)
}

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

// awaitHealth waits until the sums of the running nodes' metrics have the given values.
func (c *cluster) awaitHealth(peersDown, underReplicated, leaderless int) {
	want := [3]int{peersDown, underReplicated, leaderless}
	c.eventually(fmt.Sprint("peers down, under-replicated and leaderless groups are ", want), func() bool {
		var got [3]int
		count := func(i int, is bool) {
			if is {
				got[i]++
			}
		}
		for _, n := range c.Nodes {
			if !n.Up {
				continue
			}
			h := n.Host.Shard().Health()
			for _, p := range h.Peers {
				count(0, !p.Up)
			}
			for _, g := range h.Groups {
				count(1, g.UnderReplicated)
				count(2, g.Leaderless)
			}
		}
		return got == want
	})
}
