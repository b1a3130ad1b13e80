// Package contract checks documented behavior that a concurrent history cannot decide, because
// it needs exact expected responses or a fault that may lose data.
//
// A contract runs on a small cluster of its own, with one client that makes one request at a
// time. The seed selects its inputs, each request's node, the nodes' settings and the restarts
// between its steps. The world's invariants are checked throughout.
package contract

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// contracts are numbered from 1 in scenario files, so new ones go at the end. The name is
// reported as the violated invariant.
var contracts = [config.Contracts]struct {
	name  string
	run   func(*cluster)
	times int // per seed; 2 if the contract is cheap and depends on its random choices
}{
	{"invalid requests change nothing", invalidRequests, 2},
	{"updates change only the named settings", settingsUpdates, 2},
	{"filters match their model", filters, 2},
	{"producers are remembered until they expire", producerMemory, 2},
	{"leases last as requested", leases, 2},
	{"cursor snapshots are exact", cursorSnapshots, 2},
	{"blocked dead letters wait", blockedDeadLetters, 2},
	{"undecodable batches stay apart", undecodableBatches, 2},
	{"overload is throttled", overload, 2},
	{"slow consumers are isolated", slowConsumers, 2},
	{"corruption is repaired or reported", corruption, 2},
	{"store problems are reported", storeProblems, 2},
	{"cluster status is accurate", clusterStatus, 2},
	{"malformed packets have no effect", malformedPackets, 2},
	{"the producer reports every outcome", producerOutcomes, 2},
	{"the consumer withholds recalled messages", consumerRecalls, 2},
	{"a member has one stream", streams, 2},
	{"placement is even", placement, 2},
	{"a misconfigured node does no harm", misconfiguredNode, 2},
	{"a deleted subscription leaves nothing", deletionRaces, 2},
	{"large inputs are served", largeInputs, 1},
	{"tolerated losses lose nothing", permanentLosses, 2},
	{"full disks refuse only publishes", fullDisks, 2},
	{"an idle cluster is quiet", idleCluster, 2},
	{"rebalancing is minimal", rebalancing, 2},
	{"principals stay within their rules", accessControl, 2},
	{"a subscription keeps its backlog", retainedBacklog, 2},
	{"labels match their model", labels, 1},
	{"the policy has exactly the valid changes", policyChanges, 1},
	{"operators control rebalancing", rebalanceControl, 1},
	{"descriptions match the state", descriptions, 2},
	{"detached leases outlast their session", detachedLeases, 2},
	{"racing requests get a response", stalledRaces, 2},
	{"full queues lose nothing", fixedLimits, 1},
	{"invalid peer messages are rejected", invalidPeerMessages, 1},
	{"traffic is bounded", traffic, 1},
	{"many messages are served", (*cluster).manyMessages, 1},
	{"many partitions are served", (*cluster).manyPartitions, 1},
}

// Run runs the contract that the parent's options select, if any. It adds the contract's
// trace, events and violation to the parent's.
func Run(parent *world.World) {
	if parent.Opts.Load.Contract == 0 || parent.Broken != nil {
		return
	}
	selected := contracts[(parent.Opts.Load.Contract-1)%len(contracts)]
	c := &cluster{parent: parent, name: selected.name, rand: parent.Stream("contract")}
	parent.Trace.Say(parent.Loop.Now, "all", world.KindPhase, "new cluster for the contract %q", c.name)
	defer func() {
		if p := recover(); p != nil && p != (violated{}) {
			panic(p)
		}
		c.finish()
	}()
	for range selected.times {
		c.check(selected.run)
	}
}

// check runs a contract and requires that its cluster then becomes idle.
func (c *cluster) check(contract func(*cluster)) {
	c.options = config.Calm(c.parent.Opts.Seed)
	c.options.Timing = core.Timing{Heartbeat: 250 * time.Millisecond, Election: time.Second,
		CheckpointAfter: random.Pick(c.rand, time.Second, time.Minute), BackupEvery: time.Second}
	c.options.Harm.MixedSettings = c.parent.Opts.Harm.MixedSettings
	contract(c)
	c.eventually("replicas converge", func() bool { return c.Diverging() == "" })
	for _, n := range c.Nodes {
		c.resolves(n.LeftoverWork())
	}
}

// violated is the panic that ends a contract at the first violation.
type violated struct{}

// cluster is a contract's world and client.
type cluster struct {
	*world.World
	parent  *world.World
	name    string
	rand    *random.Stream
	options config.Options // for start
	sent    int            // messages
}

// create replaces the world with a new one whose nodes have not started.
func (c *cluster) create() {
	now := c.parent.Loop.Now
	if c.World != nil {
		c.finish()
		now = c.Loop.Now
	}
	c.options.Seed = c.rand.Uint64()
	c.World = world.New(c.options, world.View{Line: c.parent.Trace.Line})
	c.Loop.Now, c.Probes = now, c.parent.Probes
	c.Invariants.AuditEvery = 16 // contracts reach limits only briefly
}

// start starts a cluster with the topic "t". The functions adjust each node's settings.
func (c *cluster) start(partitions uint32, configure ...func(*node.Config)) {
	c.create()
	c.Configure = configure
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t", Partitions: partitions})
	c.settle()
}

func (c *cluster) finish() {
	c.CloseEngines()
	c.parent.Trace.Note(c.parent.Loop.Now, 0, world.KindPhase, c.Trace.Hash())
	c.parent.Loop.Ran += c.Loop.Ran
	c.parent.Broken = cmp.Or(c.parent.Broken, c.Broken)
}

// require ends the contract unless ok is true and all invariants hold.
func (c *cluster) require(ok bool, format string, args ...any) {
	if !ok {
		c.Violate(c.name, format, args...)
	}
	if c.Broken != nil {
		panic(violated{})
	}
}

// equal compares the printed forms of two values without pointers.
func (c *cluster) equal(what string, got, want any) {
	c.require(fmt.Sprint(got) == fmt.Sprint(want), "%s: got %+v, want %+v", what, got, want)
}

// patience bounds every wait.
const patience = 90 * time.Second

func (c *cluster) wait(d time.Duration) { c.Run(d, nil) }

func (c *cluster) eventually(what string, done func() bool) {
	for start := c.Loop.Now; !done(); c.wait(max(20*time.Millisecond, (c.Loop.Now-start)/8)) {
		c.require(c.Loop.Now < start+patience, "not within %v: %s", patience, what)
	}
}

// resolves waits until problem returns "".
func (c *cluster) resolves(problem func() string) {
	start := c.Loop.Now
	for p := problem(); p != ""; p = problem() {
		c.require(c.Loop.Now < start+patience, "after %v: %s", patience, p)
		c.wait(max(20*time.Millisecond, (c.Loop.Now-start)/8))
	}
}

// settle waits until all groups have their replicas, and all replicas know their leader.
func (c *cluster) settle() {
	c.eventually("every group has a leader", func() bool {
		return c.Unsettled() == "" && !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
			return n.Up && slices.ContainsFunc(n.Host.Shard().Replicas(), func(g model.GroupID) bool {
				known, _ := n.Host.Shard().Replica(g).LeaderNode()
				return c.LeaderOf(g) == nil || c.LeaderOf(g).ID != known
			})
		})
	})
}

func (c *cluster) startNodes() {
	for _, n := range c.Nodes {
		if !n.Up {
			n.Start()
		}
	}
	c.settle()
}

func (c *cluster) restart(nodes ...*world.Node) {
	for _, n := range nodes {
		n.Crash(c.DrawUnsynced(c.rand))
	}
	c.startNodes()
}

// disrupt restarts no node, one node or all nodes.
func (c *cluster) disrupt() {
	c.restart(random.Pick(c.rand, nil, []*world.Node{c.anyNode()}, c.Nodes)...)
}

// anyNode returns a running node.
func (c *cluster) anyNode() *world.Node {
	return random.Pick(c.rand, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *world.Node) bool { return !n.Up })...)
}

func (c *cluster) coin() bool { return c.rand.IntN(2) == 0 }
