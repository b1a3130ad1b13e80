package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// permanentLosses destroys as many disks as the replication factor tolerates, the leader's among
// them, right after an acknowledgment. The seeds' own faults destroy only one at a time.
func permanentLosses(c *cluster) {
	c.options.Nodes = random.Pick(c.rand, 3, 5, 7)
	replicas := min(c.options.Nodes, 5)
	c.create()
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t", Settings: model.TopicSettings{Replicas: uint32(replicas)}})
	c.subscribe("s", settings{})
	c.settle()
	for _, g := range c.status(c.anyNode()).Groups {
		c.equal(fmt.Sprint("voters of group ", g.ID), world.Voters(&g.Group), replicas)
	}
	p := c.topic("t").Partitions[0]
	published, m := c.publish(2), c.member(sub)
	m.ack(m.pull())
	published = append(published, c.publish(2)...)
	lost := []model.NodeID{p.Leader, p.Replicas[(slices.Index(p.Replicas, p.Leader)+1+c.rand.IntN(replicas-1))%replicas]}
	for _, n := range c.Nodes {
		if n.Crash(config.LoseUnsynced); slices.Contains(lost[:replicas/2], n.ID) {
			n.Wipe()
		} else {
			n.Start()
		}
	}
	c.equal("messages", c.read("t"), published)
	c.publish(1)
	c.equal("deliveries", c.member(sub).drain(), span(2, 5))
	c.checkReports()
	c.startNodes()
	c.awaitStatus(true)
	c.wipedFounder()
}

// fullDisks leaves little space on the leader's disk, then on the followers', and then on all disks.
func fullDisks(c *cluster) {
	const low = 1 << 20
	const margin = 64 << 10 // a checkpoint can free some space at any time
	c.options.Limits.FreeLow, c.options.Limits.FreeHigh, c.options.Harm.Full = low, 2*low, 1
	c.start(1)
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.refuseOneBatch(low)
	leader := c.topic("t").Partitions[0].Leader
	c.Node(leader).Disk.SetFree(low - margin)
	c.eventually("a node with space leads", func() bool { return c.topic("t").Partitions[0].Leader != leader })
	published := c.publish(2)
	leader = c.topic("t").Partitions[0].Leader
	for _, n := range c.Nodes {
		if n.ID != leader {
			n.Disk.SetFree(low - margin)
		}
	}
	c.wait(3 * time.Second)
	c.refused(model.ReasonDiskFull, publishTo(0, c.messages(1)...))
	for _, n := range c.status(c.Node(leader)).Nodes {
		c.equal(string(n.ID)+" is reported as full", n.DiskLow, n.ID != leader)
	}
	setFree := func(bytes uint64) {
		for _, n := range c.Nodes {
			n.Disk.SetFree(bytes)
		}
		c.wait(3 * time.Second)
	}
	for _, free := range []uint64{low - margin, 2*low - margin} {
		setFree(free)
		c.refused(model.ReasonDiskFull, publishTo(0, c.messages(1)...))
	}
	c.equal("deliveries", c.member(sub).drain(), span(0, 2))
	c.admin(&call.DeleteSubscription{Subscription: sub})
	setFree(3 * low)
	published = append(published, c.publish(1)...)
	c.equal("messages", c.read("t"), published)
	c.options.Harm.Full = 0
	c.finiteDisks()
	c.checkIdle()
	c.slowCheckpoint()
}
