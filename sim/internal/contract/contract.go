// Package contract checks documented behavior that a concurrent history cannot decide, because
// it needs exact expected responses or a fault that may lose data.
//
// A contract runs on a small cluster of its own, with one client that makes one request at a
// time. The cluster inherits the settings of the seed's fault run. The seed also selects the inputs,
// each request's node and the restarts between the steps. The world's invariants are checked throughout.
//
// Consecutive seeds take the contracts in turn. Their events appear in the text trace, but not in
// the viewer.
//
// One contract has no fixed steps: it checks generated requests against package refmodel. Write
// a new contract only for behavior that the model cannot express.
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
	modelCheck      = contract{"responses match the model", modelRun}
	generatedCheck  = contract{"generated requests survive faults", generatedUnderFaults}
	compactionCheck = contract{"compaction keeps the latest message of each key", compaction}
	reclaimCheck    = contract{"compaction frees a full disk", (*cluster).compactedDisks}
	recoveryCheck   = contract{"a recovery loses only what it reports", lostQuorum}
	incidentCheck   = contract{"failing handlers are contained and diagnosed", failingHandlers}
	livenessCheck   = contract{"only failed nodes lose their groups", nodeLiveness}
	partialCheck    = contract{"a bad link stops nobody", partialFaults}
	shareCheck      = contract{"share consumers get every record in time", shareGroups}
	letterCheck     = contract{"every lost dead letter is counted", lostLetters}
	progressCheck   = contract{"work gets done", drawnProgress}
	lossCheck       = contract{"deleted messages are counted and reported", losses}
	namesCheck      = contract{"forgotten producers are fenced and deduplicated", producerNames}
	expiryCheck     = contract{"only the unused state of groups expires", groupExpiry}
)

// compactionEvery is the share of the contract numbers that also run compactionCheck.
const compactionEvery = 5

// reclaimEvery is the share of the contract numbers that also run reclaimCheck.
const reclaimEvery = 11

// recoveryEvery is the share of the contract numbers that also run recoveryCheck.
const recoveryEvery = 7

// incidentEvery is the share of the contract numbers that also run incidentCheck.
const incidentEvery = 3

// lossEvery is the share of the contract numbers that also run lossCheck.
const lossEvery = 4

// livenessEvery is the share of the contract numbers that also run livenessCheck.
const livenessEvery = 4

// partialEvery is the share of the contract numbers that also run partialCheck.
const partialEvery = 6

// letterEvery is the share of the contract numbers that also run letterCheck.
const letterEvery = 4

// namesEvery is the share of the contract numbers that also run namesCheck.
const namesEvery = 4

// expiryEvery is the share of the contract numbers that also run expiryCheck.
const expiryEvery = 8

// contracts are numbered from 1 in scenario files, so new ones go at the end, and generatedCheck takes
// the place of any that the model or the fault run covers.
var contracts = [config.Contracts]contract{
	{"invalid requests change nothing", invalidRequests},
	generatedCheck,
	generatedCheck,
	{"producers are remembered until they expire", producerMemory},
	generatedCheck,
	{"cursor snapshots are exact", cursorSnapshots},
	{"blocked dead letters wait", blockedDeadLetters},
	{"undecodable batches stay apart", undecodableBatches},
	{"overload is throttled", overload},
	{"slow consumers are isolated", slowConsumers},
	{"corruption is repaired or reported", corruption},
	{"store problems are reported", storeProblems},
	{"cluster status is accurate", clusterStatus},
	{"malformed packets have no effect", malformedPackets},
	{"the producer reports every outcome", producerOutcomes},
	{"the consumer withholds recalled messages", consumerRecalls},
	generatedCheck,
	{"placement is even", placement},
	{"a misconfigured node does no harm", misconfiguredNode},
	{"a deleted subscription leaves nothing", deletionRaces},
	{"large inputs are served", largeInputs},
	{"tolerated losses lose nothing", permanentLosses},
	{"full disks refuse only publishes", fullDisks},
	{"an idle cluster is quiet", idleCluster},
	{"rebalancing is minimal", rebalancing},
	{"principals stay within their rules", accessControl},
	{"a subscription keeps its backlog", retainedBacklog},
	{"labels match their model", labels},
	{"the policy has exactly the valid changes", policyChanges},
	{"operators control rebalancing", rebalanceControl},
	{"descriptions match the state", descriptions},
	generatedCheck,
	{"racing requests get a response", stalledRaces},
	{"full queues lose nothing", fixedLimits},
	{"invalid peer messages are rejected", invalidPeerMessages},
	{"traffic is bounded", traffic},
	{"many messages are served", (*cluster).manyMessages},
	{"many partitions are served", (*cluster).manyPartitions},
	generatedCheck,
	{"disk errors lose nothing", diskErrors},
	{"slow links only slow down", slowLinks},
	{"clock steps age nothing", clockSteps},
	{"scheduled messages appear once, when due", scheduledMessages},
	generatedCheck,
	{"shared dispatch is fair", fairDispatch},
}

// Run runs the reference model, the contract that the parent's options select and the one half the
// list further on, unless they select none, and then the progress run. It adds their traces, events and violation to
// the parent's.
func Run(parent *world.World) {
	if number := parent.Opts.Load.Contract; number != 0 {
		runOne(parent, modelCheck)
		runOne(parent, contracts[(number-1)%len(contracts)])
		runOne(parent, contracts[(number-1+len(contracts)/2)%len(contracts)])
		if number%compactionEvery == 0 {
			runOne(parent, compactionCheck)
		}
		if number%reclaimEvery == 0 {
			runOne(parent, reclaimCheck)
		}
		if number%recoveryEvery == 0 {
			runOne(parent, recoveryCheck)
		}
		if number%incidentEvery == 0 {
			runOne(parent, incidentCheck)
		}
		if number%livenessEvery == 0 {
			runOne(parent, livenessCheck)
		}
		if parent.Opts.Load.Share > 0 {
			runOne(parent, shareCheck)
		}
		if number%lossEvery == 0 {
			runOne(parent, lossCheck)
		}
	}
	if parent.Opts.Load.Progress > 0 {
		runOne(parent, progressCheck)
	}
	if parent.Opts.Load.Contract%letterEvery == 1 {
		runOne(parent, letterCheck)
	}
	if parent.Opts.Load.Contract%partialEvery == 2 {
		runOne(parent, partialCheck)
	}
	if parent.Opts.Load.Contract%namesEvery == 2 {
		runOne(parent, namesCheck)
	}
	if parent.Opts.Load.Contract%expiryEvery == 3 {
		runOne(parent, expiryCheck)
	}
}

func runOne(parent *world.World, selected contract) {
	if parent.Broken != nil {
		return
	}
	c := &cluster{parent: parent, name: selected.name, rand: parent.Stream("contract")}
	c.options = inherit(&parent.Opts)
	c.options.Timing.CheckpointAfter = random.Pick(c.rand, time.Second, time.Minute)
	parent.Trace.Say(parent.Loop.Now, "all", world.KindPhase, "new cluster for the contract %q", c.name)
	defer func() {
		if p := recover(); p != nil && p != (violated{}) {
			panic(p)
		}
		c.finish()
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
