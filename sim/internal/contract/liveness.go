package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

const (
	livenessPartitions = 9
	livenessTimeout    = 300 * time.Millisecond
	// balanceTime is longer than leaders take to return to their preferred nodes.
	balanceTime = 12 * time.Second
	// electionTime allows for a few split votes.
	electionTime = 8 * livenessTimeout
	// maxStall is the limit for an event loop or a disk that completes nothing.
	maxStall = 2500 * time.Millisecond
)

// livenessRun attacks groups that are idle. No request wakes them, and no fault but a crash closes a connection, so
// only the nodes' heartbeats can bring about a repair.
type livenessRun struct{ *cluster }

func nodeLiveness(c *cluster) {
	r := livenessRun{c}
	c.options.Timing.Heartbeat, c.options.Timing.Election = livenessTimeout/4, livenessTimeout
	c.options.Harm.MixedSettings = 0
	c.options.Limits.InflightBytes = 0 // under a drawn limit, a few elections would count as a load that saturates a disk
	c.options.Operator.Upgrade.From = random.Pick(c.rand, 0, 0, compat.Floor)
	c.start(livenessPartitions)
	if c.options.Operator.Upgrade.From != 0 {
		r.upgrade()
	} else {
		c.wait(balanceTime)
	}
	r.keepsLeaders("a pause of all nodes", r.pauseAll)
	c.wait(2 * time.Second) // stalls that follow each other closely add up
	r.keepsLeaders("a long step", r.blockBriefly)
	r.keepsLeaders("a CPU limit", r.limitCPU)
	r.keepsLeaders("a lost commit notice", r.loseCommitNotice)
	r.keepsLeaders("a follower that forgets its leaders", r.loseWakeUp)
	r.requireQuiet()
	failures := []func(*world.Node){
		r.loseStepDown, r.restartAtOnce, r.hearNothing, r.reachNobody, r.blockLoop, r.stallDisk,
	}
	for _, i := range c.rand.Perm(len(failures)) {
		failures[i](c.awaitLeader(r.anyPartition()))
		r.within(electionTime, "all replicas know their leaders again", c.settled)
		c.wait(2 * livenessTimeout)
	}
}

func (r livenessRun) anyPartition() model.GroupID {
	t, _ := r.Nodes[0].Host.Shard().Catalog().Topic("t")
	return random.Pick(r.rand, t.Partitions...)
}

func (r livenessRun) within(limit time.Duration, what string, done func() bool) {
	for end := r.Loop.Now + limit; !done(); r.wait(10 * time.Millisecond) {
		r.require(r.Loop.Now < end, "not within %v: %s", limit, what)
	}
}

func (r livenessRun) keepsLeaders(what string, run func()) {
	terms := r.Terms()
	run()
	r.wait(3 * livenessTimeout)
	r.equal("elections after "+what, r.Terms()-terms, 0)
}

func (r livenessRun) raftMessagesIn(d time.Duration) (sent int) {
	for _, n := range r.Nodes {
		sent -= n.SentRaftMessages
	}
	r.wait(d)
	for _, n := range r.Nodes {
		sent += n.SentRaftMessages
	}
	return sent
}

func (r livenessRun) requireQuiet() {
	r.equal("raft messages of idle groups", r.raftMessagesIn(10*livenessTimeout), 0)
}

// upgrade keeps the leaders in a mixed cluster, and while the new version is activated.
func (r livenessRun) upgrade() {
	for _, n := range r.Nodes {
		n.Release = compat.Latest()
		r.restart(n)
		if n.Index == 1 {
			r.wait(balanceTime)
			r.keepsLeaders("idle time in a mixed cluster", func() { r.wait(20 * livenessTimeout) })
		}
	}
	r.wait(balanceTime)
	r.keepsLeaders("the upgrade", func() {
		r.Versions.Requested = true
		r.must(&call.UpgradeCluster{})
		r.wait(20 * livenessTimeout)
	})
}

// pauseAll is what the host of all nodes does to them. Each finds the others silent when it resumes.
func (r livenessRun) pauseAll() {
	for _, n := range r.Nodes {
		n.Pause()
	}
	r.wait(r.rand.Between(livenessTimeout, 10*livenessTimeout))
	for _, n := range r.Nodes {
		n.Resume()
	}
	for _, n := range r.Nodes {
		r.wait(livenessTimeout / 4)
		r.require(r.settled(), "after a pause of all nodes, a replica has forgotten its leader")
		r.requirePeers(n, "live")
	}
}

func (r livenessRun) requirePeers(n *world.Node, state string) {
	for _, p := range n.Host.Shard().Health().Peers {
		r.require(p.State == state, "%s finds %s %s; want %s", n.ID, p.ID, p.State, state)
	}
}

func (r livenessRun) blockBriefly() {
	n := r.anyNode()
	n.BlockLoop(true)
	r.wait(r.rand.Between(2*livenessTimeout, 6*livenessTimeout))
	n.BlockLoop(false)
}

func (r livenessRun) limitCPU() {
	for _, n := range r.Nodes {
		n.LimitCPU(1)
	}
	r.burst(r.anyNode(), 100, nil, func(i int) call.Client {
		return publishTo(model.Partition(i%livenessPartitions), r.messages(1)...)
	})
	for _, n := range r.Nodes {
		n.LimitCPU(0)
	}
}

// drop loses the packets that have a raft message of one of the types, until stop is called.
func (r livenessRun) drop(types ...string) (stop func()) {
	r.Tap = func(op world.Operation) simdisk.Fate {
		if op.Class == world.ClassSend && slices.Contains(types, op.Verb) {
			return simdisk.Fails
		}
		return simdisk.Proceed
	}
	return func() { r.Tap = nil }
}

func (r livenessRun) loseCommitNotice() {
	published := r.send(r.anyNode(), publishTo(0, r.messages(1)...))
	r.Run(patience, func() bool { return published.done })
	stop := r.drop("MsgApp", "MsgHeartbeat")
	r.wait(livenessTimeout)
	stop()
	r.within(3*livenessTimeout, "followers apply the last entry", func() bool { return r.Diverging() == "" })
}

// loseWakeUp lets one node miss another for just long enough, and keeps its vote requests from the leaders.
func (r livenessRun) loseWakeUp() {
	leader := r.awaitLeader(r.anyPartition())
	follower := r.Nodes[(leader.Index+1)%len(r.Nodes)]
	stop := r.drop("MsgPreVote")
	r.Net.Hold(leader.ID, follower.ID)
	r.within(2*livenessTimeout, "a follower forgets a silent leader", func() bool { return !r.settled() })
	r.Net.Release(leader.ID, follower.ID)
	r.within(3*livenessTimeout, "the follower knows its leaders again", r.settled)
	stop()
}

// hold delays all packets to a node, or all from it.
func (r livenessRun) hold(n *world.Node, inbound bool) (release func()) {
	each := func(do func(from, to model.NodeID)) {
		for _, other := range r.IDs {
			if inbound {
				do(other, n.ID)
			} else {
				do(n.ID, other)
			}
		}
	}
	each(r.Net.Hold)
	return func() { each(r.Net.Release) }
}

func leadsNothing(n *world.Node) func() bool {
	return func() bool { return n.Host.Shard().Load().Leading == 0 }
}

// loseStepDown makes a node give up its groups, and recover before the followers miss it. They never get its notices.
func (r livenessRun) loseStepDown(n *world.Node) {
	stop := r.drop("MsgForgetLeader")
	release := r.hold(n, true)
	r.within(3*livenessTimeout, "a leader without a quorum steps down", leadsNothing(n))
	release()
	r.within(electionTime, "groups get leaders although the notices of a step-down were lost", r.settled)
	stop()
}

// restartAtOnce brings a node back before it is missed, without its claims.
func (r livenessRun) restartAtOnce(n *world.Node) {
	n.Crash(config.LoseUnsynced)
	n.Start()
	r.within(electionTime, "the groups of a restarted node get leaders", r.settled)
	r.wait(3 * livenessTimeout)
	for _, other := range r.Nodes {
		r.requirePeers(other, "live")
	}
}

// requireFailover requires that the other nodes agree on leaders among themselves.
func (r livenessRun) requireFailover(failed *world.Node, noticedIn time.Duration, cause string) {
	r.within(noticedIn+electionTime, "a failover from a node that "+cause, func() bool {
		for _, n := range r.Nodes {
			shard := n.Host.Shard()
			lacksLeader := func(g model.GroupID) bool {
				leader, known := shard.Replica(g).LeaderNode()
				return !known || leader == failed.ID
			}
			if n != failed && slices.ContainsFunc(shard.Replicas(), lacksLeader) {
				return false
			}
		}
		return true
	})
}

func (r livenessRun) hearNothing(n *world.Node) {
	release := r.hold(n, true)
	r.requireFailover(n, 3*livenessTimeout, "hears nothing")
	r.wait(livenessTimeout)
	for _, other := range r.Nodes {
		isOneWay := func(p core.PeerHealth) bool { return p.ID == n.ID && p.State == "one_way" }
		r.require(other == n || slices.ContainsFunc(other.Host.Shard().Health().Peers, isOneWay),
			"%s does not notice that %s hears nothing", other.ID, n.ID)
	}
	observer := r.Nodes[(n.Index+1)%len(r.Nodes)]
	r.within(6*time.Second, "the status names a node that hears nothing", func() bool {
		status := r.await(r.send(observer, &call.GetCluster{})).result.(*call.GetClusterResult).Nodes[n.Index]
		return !status.Reachable && status.SignOfLife != ""
	})
	release()
}

func (r livenessRun) reachNobody(n *world.Node) {
	release := r.hold(n, false)
	r.requireFailover(n, livenessTimeout, "reaches nobody")
	r.within(4*livenessTimeout, "a node that reaches nobody steps down", leadsNothing(n))
	release()
}

func (r livenessRun) blockLoop(n *world.Node) {
	n.BlockLoop(true)
	r.requireFailover(n, maxStall, "completes no step")
	n.BlockLoop(false)
}

// stallDisk gives the disk one write to hang in. The node's other groups stay idle.
func (r livenessRun) stallDisk(n *world.Node) {
	n.Stalled = true
	r.send(r.anyNode(), publishTo(0, r.messages(1)...))
	r.requireFailover(n, maxStall, "has a stalled disk")
	n.Unstall()
}
