package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	partialPartitions = 5
	// resumesIn is the manual's limit for a stall after a link has failed.
	resumesIn = 15 * time.Second
	// roundTime allows for the retries after a connection has ended.
	roundTime = 2 * time.Second
)

// partialRun has a client at every node that never turns to another one, unless its node is isolated. Each publishes to
// all partitions, and has a subscription of its own.
type partialRun struct {
	*cluster
	fault   *faults.Partial
	clients []*pinnedClient
}

type pinnedClient struct {
	node *world.Node
	pull call.Pull
	// received is the end of what it has acked, and published of what any client has had acknowledged.
	received, published [partialPartitions]model.Offset
}

// partialFaults requires that work goes on during a lasting fault of the network, and that the status shows the fault.
func partialFaults(c *cluster) {
	c.options.Nodes = random.Pick(c.rand, 3, 3, 5)
	c.options.Timing.Heartbeat, c.options.Timing.Election = livenessTimeout/4, livenessTimeout
	c.options.Harm.MixedSettings = 0
	c.start(partialPartitions)
	r := &partialRun{cluster: c}
	r.fault = faults.DrawPartial(c.World, c.rand, c.awaitLeader(livenessRun{c}.anyPartition()), true)
	for _, n := range c.Nodes {
		if n != r.fault.Node || !r.fault.Isolates() {
			c.subscribe(string(n.ID), settings{Mode: c.anyMode(), AckDeadline: 2 * time.Second})
			pull := call.Pull{Subscription: "t/" + string(n.ID), Member: "m", Wait: 100 * time.Millisecond}
			r.clients = append(r.clients, &pinnedClient{node: n, pull: pull})
		}
	}
	c.wait(time.Second)

	mend := r.fault.Begin(c.World)
	limit := resumesIn
	if isIdle := c.coin(); isIdle {
		c.wait(resumesIn)
		if r.fault.StopsHeartbeats() { // other faults have no effect until there is traffic
			limit = roundTime
		}
	}
	began := c.Loop.Now
	r.round(limit)
	// A link that loses large packets in one direction may have had none so far, and leaders may be about to move.
	for c.Loop.Now < began+limit {
		r.round(resumesIn)
		c.wait(2 * time.Second)
	}
	r.checkStatus()
	r.checkLeadersStay()
	r.checkSecondFault()

	mend()
	c.resolves(func() string { return world.FalseAlarm(c.World, c.anyNode()) })
	r.round(resumesIn)
}

// round requires that every client publishes a large message to every partition, and receives all of them, in time.
func (r *partialRun) round(limit time.Duration) {
	end := r.Loop.Now + limit
	running := 0
	var waitsFor string
	for _, client := range r.clients {
		for p := range model.Partition(partialPartitions) {
			running++
			r.publishUntil(client, p, end, &waitsFor, func() { running-- })
		}
	}
	r.Run(limit, func() bool { return running == 0 })
	r.require(running == 0, "%v, and for %v %s", r.fault, limit, waitsFor)
	for _, client := range r.clients {
		running++
		r.receiveUntil(client, end, &waitsFor, func() { running-- })
	}
	r.Run(max(end-r.Loop.Now, time.Millisecond), func() bool { return running == 0 })
	r.require(running == 0, "%v, and for %v %s", r.fault, limit, waitsFor)
}

// ask makes a request at a client's node, with the short timeout of a client that retries.
func (r *partialRun) ask(client *pinnedClient, q call.Client, then func(call.ClientResult, *model.Error)) {
	r.Call(client.node, "contract", q, time.Second, func(result call.ClientResult, err *model.Error) {
		r.Loop.After(10*time.Millisecond, func() { then(result, err) })
	})
}

func (r *partialRun) publishUntil(client *pinnedClient, p model.Partition, end time.Duration, waitsFor *string,
	done func()) {
	message := batch.Message{Payload: make([]byte, faults.MTUBytes+600)}
	r.ask(client, publishTo(p, message), func(result call.ClientResult, err *model.Error) {
		if err == nil {
			err = result.(*call.PublishResult).Results[0].Err
		}
		if err == nil {
			for _, reader := range r.clients {
				reader.published[p] = max(reader.published[p], result.(*call.PublishResult).Results[0].Offset+1)
			}
			done()
			return
		}
		*waitsFor = fmt.Sprintf("no publish to partition %d succeeds at %s: %v", p, client.node.ID, err)
		if r.Loop.Now < end {
			r.publishUntil(client, p, end, waitsFor, done)
		}
	})
}

func (r *partialRun) receiveUntil(client *pinnedClient, end time.Duration, waitsFor *string, done func()) {
	lacking := -1
	for p, published := range client.published {
		if client.received[p] < published {
			lacking = p
		}
	}
	if lacking < 0 {
		done()
		return
	}
	*waitsFor = fmt.Sprintf("the consumer at %s gets nothing from partition %d", client.node.ID, lacking)
	if r.Loop.Now >= end {
		return
	}
	client.pull.PullSequence++
	r.pullUntil(client, end, func() { r.receiveUntil(client, end, waitsFor, done) })
}

// pullUntil repeats a pull until it has a response, and acks its messages.
func (r *partialRun) pullUntil(client *pinnedClient, end time.Duration, then func()) {
	r.ask(client, new(client.pull), func(result call.ClientResult, err *model.Error) {
		switch {
		case err != nil && r.Loop.Now < end:
			r.pullUntil(client, end, then)
		case err != nil || len(delivered(result.(*call.PullResult))) == 0:
			then()
		default:
			r.ackUntil(client, result.(*call.PullResult), end, then)
		}
	})
}

func (r *partialRun) ackUntil(client *pinnedClient, pulled *call.PullResult, end time.Duration, then func()) {
	ack := &call.Ack{Subscription: client.pull.Subscription, Member: client.pull.Member, Generation: pulled.Generation,
		Offsets: delivered(pulled)}
	r.ask(client, ack, func(_ call.ClientResult, err *model.Error) {
		if err != nil && r.Loop.Now < end {
			r.ackUntil(client, pulled, end, then)
			return
		}
		for _, at := range ack.Offsets {
			client.received[at.Partition] = max(client.received[at.Partition], at.Offset+1)
		}
		then()
	})
}

// checkStatus requires that every node names the fault, and that no alert says that a group lacks a leader.
func (r *partialRun) checkStatus() {
	if r.fault.SparesData() {
		return
	}
	a, b := r.fault.Node.ID, r.fault.Peers[0].ID
	namesFault := func(status *call.GetClusterResult) bool {
		if !r.fault.Isolates() {
			return slices.Equal(status.CutLinks, []call.Link{{A: min(a, b), B: max(a, b)}})
		}
		isNamed := func(n call.NodeStatus) bool { return n.ID == a && !n.Reachable && n.SignOfLife != "" }
		// A link that has carried no large packet so far still works, and then the others count as cut.
		isOfNode := func(l call.Link) bool { return l.A == a || l.B == a }
		return slices.ContainsFunc(status.Nodes, isNamed) || slices.ContainsFunc(status.CutLinks, isOfNode)
	}
	// A link that has carried no large packet has not failed.
	if r.fault.SparesSmallPackets() && !r.hasLostPackets() {
		return
	}
	for _, client := range r.clients {
		livenessRun{r.cluster}.within(resumesIn, fmt.Sprintf("%s reports that %v", client.node.ID, r.fault), func() bool {
			return namesFault(r.await(r.send(client.node, &call.GetCluster{})).result.(*call.GetClusterResult))
		})
	}
	r.wait(time.Second)
	firing := world.FiringAlerts(r.Nodes...)
	r.require(firing[world.PeerUnreachable], "%v, and no alert fires", r.fault)
	r.require(!firing[world.PartitionsLeaderless], "%v, and an alert reports partitions without a leader", r.fault)
}

// checkSecondFault requires that the status announces which partitions the loss of another node would stop, and that
// the alert then fires.
func (r *partialRun) checkSecondFault() {
	if !r.fault.StopsHeartbeats() {
		return
	}
	a, b := r.fault.Node, r.fault.Peers[0]
	lost := random.Pick(r.rand, slices.DeleteFunc(slices.Clone(r.Nodes), func(n *world.Node) bool {
		return n == a || n == b
	})...)
	described := r.topic("t")
	catalog := lost.Host.Shard().Catalog()
	topic, _ := catalog.Topic("t")
	stopsSome := false
	for p, id := range topic.Partitions {
		g, _ := catalog.Group(id)
		isOn := func(n *world.Node) bool {
			return slices.ContainsFunc(g.Replicas, func(r model.Replica) bool { return r.Node == n.ID })
		}
		if status := described.Partitions[p]; isOn(a) && isOn(b) {
			r.require(status.AtRisk && status.LossesTolerated == 0, "%v, and partition %d is %+v", r.fault, p, status)
			stopsSome = stopsSome || isOn(lost)
		}
	}
	if stopsSome && len(r.Nodes) > 3 { // three nodes would lose the metadata too, which has another alert
		lost.Crash(config.KeepUnsynced)
		r.wait(5 * time.Second)
		r.require(world.FiringAlerts(a, b)[world.PartitionsLeaderless], "%v, %s is down, and no alert fires", r.fault,
			lost.ID)
		lost.Start()
	}
}

// checkLeadersStay requires that no group returns to a node while that has the fault.
func (r *partialRun) checkLeadersStay() {
	if r.fault.SparesData() || (r.fault.SparesSmallPackets() && !r.hasLostPackets()) {
		return // leaders may still return to their preferred nodes
	}
	for end := r.Loop.Now + balanceTime; r.Loop.Now < end; r.wait(livenessTimeout) {
		r.require(leadsNothing(r.fault.Node)(), "%v, and %s leads again", r.fault, r.fault.Node.ID)
	}
	r.round(roundTime)
}

func (r *partialRun) hasLostPackets() bool { return r.Net.Stats.Lost > 0 }
