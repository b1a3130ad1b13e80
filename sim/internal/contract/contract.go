// Package contract has the suites that start clusters of their own: the reference model (model*.go and
// generated.go), the progress run (progress*.go), and the contracts.
//
// A contract checks documented behavior that a concurrent history cannot decide, because it needs exact expected
// responses or a fault that may lose data. Its one client makes one request at a time. Write a new one only for
// behavior that neither the fault run, the model nor a scenario file can express.
//
// Each cluster inherits the settings of the seed's fault run. The seed also selects the inputs, each request's node
// and the restarts between the steps. The world's invariants are checked throughout. The events appear in the text
// trace, but not in the viewer.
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

// contract is a check of its own cluster. The name is reported as the violated invariant.
type contract struct {
	name string
	run  func(*cluster)
}

var (
	modelCheck     = contract{"responses match the model", modelRun}
	generatedCheck = contract{"generated requests survive faults", generatedUnderFaults}
	progressCheck  = contract{"work gets done", drawnProgress}
)

// generatedEvery is the number of seeds of which one adds generatedCheck to the model's suite.
const generatedEvery = 3

// scheduled is a contract that runs for the numbers that leave the remainder turn when divided by every.
// Scenario files have such numbers, so a row keeps its schedule. Those that draw more run more often.
type scheduled struct {
	contract
	every, turn int
}

var contracts = []scheduled{
	{contract{"only failed nodes lose their groups", nodeLiveness}, 4, 0},
	{contract{"every lost dead letter is counted", lostLetters}, 4, 1},
	{contract{"forgotten producers are fenced and deduplicated", producerNames}, 4, 2},
	{contract{"deleted messages are counted and reported", losses}, 4, 3},
	{contract{"compaction keeps the latest message of each key", compaction}, 5, 0},
	{contract{"a recovery loses only what it reports", lostQuorum}, 6, 0},
	{contract{"share consumers get every record in time", shareGroups}, 6, 1},
	{contract{"a bad link stops nobody", partialFaults}, 6, 2},
	{contract{"only the unused state of groups expires", groupExpiry}, 8, 3},
	{contract{"shared dispatch is fair", fairDispatch}, 12, 0},
	{contract{"blocked dead letters wait", blockedDeadLetters}, 12, 1},
	{contract{"the producer reports every outcome", producerOutcomes}, 12, 1},
	{contract{"slow consumers are isolated", slowConsumers}, 12, 2},
	{contract{"a subscription keeps its backlog", retainedBacklog}, 12, 3},
	{contract{"tolerated losses lose nothing", permanentLosses}, 12, 3},
	{contract{"operators control rebalancing", rebalanceControl}, 12, 4},
	{contract{"disk errors lose nothing", diskErrors}, 12, 4},
	{contract{"invalid peer messages are rejected", invalidPeerMessages}, 12, 5},
	{contract{"tails and lists return exactly what exists", exactReaders}, 12, 6},
	{contract{"updates spare unread messages", guardedUpdates}, 12, 6},
	{contract{"undecodable batches stay apart", undecodableBatches}, 12, 7},
	{contract{"corruption is repaired or reported", corruption}, 12, 8},
	{contract{"a deposed leader refuses no good batch", deposedLeader}, 12, 0},
	{contract{"clock steps age nothing", clockSteps}, 12, 7},
	{contract{"slow links only slow down", slowLinks}, 12, 9},
	{contract{"full queues lose nothing", fullQueues}, 12, 10},
	{contract{"compaction frees a full disk", (*cluster).compactedDisks}, 12, 10},
	{contract{"racing requests get a response", stalledRaces}, 12, 11},
	{contract{"full disks refuse only publishes", fullDisks}, 12, 11},
}

// Run runs the suites that the options select, except the fault run. It adds their traces, events, probes and
// violation to a world, whose state has no effect on them.
func Run(o config.Options, sum *world.World) {
	parent := world.New(o, world.View{Line: sum.Trace.Line})
	parent.Probes, parent.UsedExcuses = sum.Probes, sum.UsedExcuses
	runSelected(parent)
	if parent.Loop.Ran > 0 {
		sum.Trace.Note(sum.Loop.Now, 0, world.KindPhase, parent.Trace.Hash())
	}
	sum.Loop.Now += parent.Loop.Now
	sum.Loop.Ran += parent.Loop.Ran
	sum.Broken, sum.UsedExcuses = parent.Broken, parent.UsedExcuses
}

func runSelected(parent *world.World) {
	load := &parent.Opts.Load
	if load.Model > 0 {
		runOne(parent, modelCheck)
	}
	if load.Model > 0 && parent.Opts.Seed%generatedEvery == 0 {
		runOne(parent, generatedCheck)
	}
	if load.Progress > 0 {
		runOne(parent, progressCheck)
	}
	for _, c := range contracts {
		if load.Contract != 0 && load.Contract%c.every == c.turn {
			runOne(parent, c.contract)
		}
	}
}

func runOne(parent *world.World, selected contract) {
	if parent.Broken != nil {
		return
	}
	c := &cluster{parent: parent, name: selected.name, rand: parent.Stream("contract")}
	c.options = inherit(&parent.Opts)
	c.options.Timing.CheckpointAfter = random.Pick(c.rand, time.Second, time.Minute)
	parent.Trace.Say(0, "all", world.KindPhase, "new cluster for the contract %q", c.name)
	defer func() {
		if p := recover(); p != nil && p != (violated{}) {
			panic(p)
		}
		c.finish()
		parent.Loop.Now += c.Loop.Now
	}()
	selected.run(c)
	c.checkIdle()
}

// checkIdle requires that the replicas converge and that no node has work left.
func (c *cluster) checkIdle() {
	c.eventually("replicas converge", func() bool { return c.Diverging() == "" })
	for _, n := range c.Nodes {
		c.resolves(n.LeftoverWork())
		c.resolves(n.SegmentWithoutFile)
	}
}

// inherit returns a cluster without faults that has the seed's settings, except those that change responses.
func inherit(seed *config.Options) config.Options {
	o := config.Calm(seed.Seed)
	o.Timing = core.Timing{Heartbeat: 250 * time.Millisecond, Election: time.Second, BackupEvery: time.Second,
		MarkAfter: seed.Timing.MarkAfter}
	l, from := &o.Limits, &seed.Limits
	l.WindowEntries, l.WindowBytes = from.WindowEntries, from.WindowBytes
	l.InflightMessages, l.InflightBytes = from.InflightMessages, from.InflightBytes
	l.HotBytes, l.RecentBytes = from.HotBytes, from.RecentBytes
	l.CheckpointBytes, l.StraightBytes, l.StepBytes = from.CheckpointBytes, from.StraightBytes, from.StepBytes
	l.ObjectPageEntries = from.ObjectPageEntries
	o.Disk.TornTail = seed.Disk.TornTail
	o.Harm.MixedSettings = seed.Harm.MixedSettings
	o.Operator.Placement.Racks = seed.Operator.Placement.Racks
	return o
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
	avoid   *world.Node    // anyNode does not return it
	sent    int            // messages
}

// create replaces the world with a new one whose nodes have not started.
func (c *cluster) create() {
	var now time.Duration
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
	c.parent.Trace.Note(c.Loop.Now, 0, world.KindPhase, c.Trace.Hash())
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
func (c *cluster) settle() { c.eventually("every group has a leader", c.settled) }

func (c *cluster) settled() bool {
	return c.Unsettled() == "" && !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
		return n.Up && slices.ContainsFunc(n.Host.Shard().Replicas(), func(g model.GroupID) bool {
			known, _ := n.Host.Shard().Replica(g).LeaderNode()
			return c.LeaderOf(g) == nil || c.LeaderOf(g).ID != known
		})
	})
}

// awaitLeader returns a group's leader. Even a healthy group has none during a leadership transfer.
func (c *cluster) awaitLeader(g model.GroupID) *world.Node {
	c.eventually("a group has a leader", func() bool { return c.LeaderOf(g) != nil })
	return c.LeaderOf(g)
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
	unusable := func(n *world.Node) bool { return !n.Up || n == c.avoid }
	usable := func() []*world.Node { return slices.DeleteFunc(slices.Clone(c.Nodes), unusable) }
	if len(usable()) == 0 { // a fault has just crashed the only survivor
		c.eventually("a running node", func() bool { return len(usable()) > 0 })
	}
	return random.Pick(c.rand, usable()...)
}

// eachLink calls do for a node and each of the others.
func (c *cluster) eachLink(n *world.Node, do func(a, b model.NodeID)) {
	for _, other := range c.Nodes {
		if other != n {
			do(n.ID, other.ID)
		}
	}
}

func (c *cluster) coin() bool { return c.rand.IntN(2) == 0 }
