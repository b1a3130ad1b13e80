package contract

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// logged waits until a node has logged a text.
func (c *cluster) logged(text string) {
	c.eventually("a node logs "+strconv.Quote(text), func() bool {
		return slices.ContainsFunc(c.Faults, func(a checker.Annotation) bool { return strings.Contains(a.Text, text) })
	})
}

// misconfiguredNode gives n3 a wrong peer list, an old release or a wrong object store. The
// mistake must be reported, and correcting it must be enough.
func misconfiguredNode(c *cluster) {
	options := c.options
	for _, run := range []func(){c.wrongPeers, c.oldRelease, c.wrongStore} {
		c.options = options
		run()
	}
}

func onThirdNode(change func(*node.Config)) []func(*node.Config) {
	return []func(*node.Config){func(n *node.Config) {
		if n.Core.Self == "n3" {
			change(n)
		}
	}}
}

func (c *cluster) wrongPeers() {
	c.create()
	c.Configure = onThirdNode(func(n *node.Config) { n.Core.Peers = n.Core.Peers[1:] })
	for _, n := range c.Nodes {
		n.Start()
	}
	c.logged("different peer list")
	c.wait(5 * time.Second)
	clusters := func() []uint64 {
		var ids []uint64
		for _, n := range c.Nodes {
			if id, ok := n.Host.Shard().ClusterID(); ok {
				ids = append(ids, id)
			}
		}
		return slices.Compact(ids)
	}
	c.require(len(clusters()) <= 1, "the nodes created the clusters %x", clusters())
	c.Configure = nil
	c.restart(c.Nodes[2])
	c.equal("clusters", len(clusters()), 1)
}

func (c *cluster) oldRelease() {
	const from = compat.Floor
	c.options.Operator.Upgrade.From = from
	c.create()
	c.Nodes[c.rand.IntN(2)].Release = compat.Latest()
	c.startNodes()
	c.equal("version of a cluster created by two releases", c.status(c.anyNode()).ClusterVersion, from)
	c.admin(&call.CreateTopic{Name: "t"})
	install := func(release compat.Version, nodes ...*world.Node) {
		for _, n := range nodes {
			n.Release = release
		}
		c.restart(nodes...)
		c.wait(time.Second)
	}
	install(compat.Latest(), c.Nodes[:2]...)
	c.failed("upgrade", c.await(c.send(c.Nodes[0], &call.UpgradeCluster{})).err, model.FailedPrecondition)
	install(compat.Latest(), c.Nodes[2])
	want := &call.UpgradeClusterResult{From: from, To: compat.Latest()}
	c.equal("dry run", c.must(&call.UpgradeCluster{DryRun: true}), want)
	c.wait(time.Second)
	install(from, c.Nodes...)
	c.equal("prepared version after a dry run", c.anyNode().Host.Shard().Load().PreparedVersion, from)
	install(compat.Latest(), c.Nodes...)
	c.equal("upgrade", c.must(&call.UpgradeCluster{}), want)
}

func (c *cluster) wrongStore() {
	c.options.Limits.HotBytes = 1
	c.startTiered()
	published := c.publishAndEvict()
	wrong, missing := simstore.New(), c.coin()
	c.Configure = onThirdNode(func(n *node.Config) {
		if n.ObjectStore = wrong; missing {
			n.ObjectStore = nil
		}
	})
	c.restart(c.Nodes[2])
	c.eventually("n3 is refused the leadership", func() bool {
		err := c.try(&call.TransferPartition{Topic: "t", To: "n3"}).err
		return err != nil && strings.Contains(err.Message, "--object-store")
	})
	published = append(published, c.publish(2)...)
	c.logged("--object-store")
	c.require(c.Nodes[2].Host.Shard().Load().Unfit, "n3 does not report that it is unfit")
	c.equal("the warning about local retention", c.Nodes[2].Host.Shard().LocalRetentionWarning(), "")
	c.eventually("n3 serves an evicted message", func() bool {
		return c.await(c.send(c.Nodes[2], &call.Fetch{Topic: "t"})).err == nil
	})
	c.subscribe("s", settings{})
	pull := &call.Pull{Subscription: sub, Member: "m", PullSequence: 1, Wait: time.Second}
	r := c.await(c.send(c.Nodes[2], pull)) // unlike a fetch, it tries the node's own replica first
	c.require(r.err == nil, "a pull through n3: %v", r.err)
	c.wait(5 * time.Second)
	c.equal("objects in the wrong store", len(wrong.Objects("")), 0)
	c.Configure = nil
	c.restart(c.Nodes[2])
	published = append(published, c.publishAndEvict()...)
	c.equal("messages", c.read("t"), published)
}
