package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// Fault is a kind of failure that StartFaults injects.
type Fault string

// The kinds of faults. None of them destroys fsynced data, so all guarantees must hold.
// For a Kafka consumer group, an offset commit counts as an ack, and a fetch of records as a delivery.
const (
	// NodeCrash cuts one node's power.
	NodeCrash Fault = "node crash"
	// NodeRestart stops one node gracefully and starts it again.
	NodeRestart Fault = "node restart"
	// PowerLoss crashes all nodes at once.
	PowerLoss Fault = "power loss"
	// DiskStall blocks the fsyncs of one node's journal.
	DiskStall Fault = "disk stall"
	// NodePartition cuts a node off from everything, or from the other nodes in one or both directions.
	NodePartition Fault = "node partition"
	// NodeFreeze makes a node look like a stopped process: it accepts connections, and reads and sends nothing until
	// it resumes. Its timers keep running.
	NodeFreeze Fault = "frozen node"
	// QuorumLoss freezes all nodes but one for 5 to 10 seconds. It needs at least two nodes.
	QuorumLoss Fault = "lost quorum"
	// SlowLink delays the traffic between one node and the others by 50 to 400 ms each way. It needs at least two nodes.
	SlowLink Fault = "slow peer link"
	// CoordinatorChange makes the consumer groups rebalance, and crashes the node that coordinates the first group
	// whose member joins. It needs Options.Kafka.
	CoordinatorChange Fault = "coordinator change"
	// ForgottenProducer makes a partition treat an idempotent Kafka producer as expired, between two of its batches.
	// It needs Options.Kafka.
	ForgottenProducer Fault = "forgotten producer"
	// ClientPartition cuts a client off, often for longer than the default session timeout.
	ClientPartition Fault = "client partition"
	// ConnectionReset breaks all connections of one node.
	ConnectionReset Fault = "connection reset"
	// LostResponses makes half of all publishes, pulls, acks and nacks take effect but fail with UNKNOWN_OUTCOME.
	// It does the same to the fetches and the group requests of Kafka consumers.
	LostResponses Fault = "lost responses"
	// LostAcks drops all acks. Messages are redelivered if their consumer loses them meanwhile.
	LostAcks Fault = "lost acks"
	// Rebalance adds a member to each subscription and consumer group in use. It acks nothing and leaves again.
	Rebalance Fault = "rebalance"
	// SlowHandlers makes each handler call of the Go client take 50 ms to 3 s longer, unless its context ends.
	SlowHandlers Fault = "slow handlers"
	// AppCrash kills a program. Its last acks are lost, so it gets those messages again.
	// It spares a program that is still starting.
	AppCrash Fault = "application crash"
	// StoreErrors makes many requests to the object store fail. It needs Options.ObjectStore.
	StoreErrors Fault = "object store errors"
)

// These faults wait up to four seconds for a request from any program, and kill that program.
const (
	// CrashAfterDelivery strikes 2 to 200 ms after a delivery.
	CrashAfterDelivery Fault = "crash after delivery"
	// CrashBeforeAck strikes when an ack has been sent, and loses it.
	CrashBeforeAck Fault = "crash before ack"
	// CrashAfterAck strikes as soon as an ack is stored.
	CrashAfterAck Fault = "crash after ack"
	// CrashBeforePublish loses a publish, and strikes up to 600 ms later. Acks can pass meanwhile.
	CrashBeforePublish Fault = "crash before publish"
	// CrashAfterPublish strikes when a publish is stored, before the response arrives.
	CrashAfterPublish Fault = "crash after publish"
)

// These faults wait up to ten seconds for a program to reach one of its statements, HTTP calls or crash points.
// They apply only to programs that use Process.DB, Process.HTTPClient or Process.CrashPoint.
const (
	// CrashBeforeCommit kills a program before a commit, which is rolled back.
	CrashBeforeCommit Fault = "crash before commit"
	// CrashAfterCommit kills a program as soon as a commit has taken effect.
	CrashAfterCommit Fault = "crash after commit"
	// FailedCommit rolls a commit back, and returns an error.
	FailedCommit Fault = "failed commit"
	// LostCommitResponse returns an error from a commit that has taken effect.
	LostCommitResponse Fault = "lost commit response"
	// DatabaseError makes a SELECT or a statement in a transaction fail, without effect.
	DatabaseError Fault = "database error"
	// CrashBeforeCall kills a program before it sends an HTTP request.
	CrashBeforeCall Fault = "crash before call"
	// CrashAfterCall kills a program as soon as the response to an HTTP request has arrived.
	CrashAfterCall Fault = "crash after call"
	// RefusedCall makes an HTTP call fail with a connection error. The service does not get it.
	RefusedCall Fault = "refused call"
	// UnavailableService answers an HTTP call with status 503. The service does not get it.
	UnavailableService Fault = "unavailable service"
	// LostCallResponse makes an HTTP call fail with a connection error after the service has answered it.
	LostCallResponse Fault = "lost call response"
	// CrashAtPoint kills a program in Process.CrashPoint.
	CrashAtPoint Fault = "crash at point"
)

// injector describes a kind of fault.
type injector struct {
	shortest, longest time.Duration           // shortest defaults to a quarter of longest
	inject            func(injection)         // injects and undoes it
	targets           func(*Cluster) []string // nil if it has no target
	delays            []time.Duration         // the choices for Fault.After
	waits             bool                    // it waits for a request or point of a program, and its target is optional
	isAtPoint         bool
}

var atPoint = injector{longest: 10 * sec, inject: injection.arm, waits: true, isAtPoint: true}

const (
	ms  = time.Millisecond
	sec = time.Second
)

var injectors = map[Fault]injector{
	NodeCrash: {longest: 8 * sec, targets: (*Cluster).nodeNames,
		inject: func(f injection) { f.outage((*node).crash, f.node()) }},
	NodeRestart: {longest: 4 * sec, targets: (*Cluster).nodeNames,
		inject: func(f injection) { f.outage((*node).stop, f.node()) }},
	PowerLoss: {longest: 2 * sec, inject: func(f injection) { f.outage((*node).crash, f.allNodes()...) }},
	DiskStall: {longest: 8 * sec, targets: (*Cluster).nodeNames,
		inject: func(f injection) { f.hold(f.node().disk.Stall) }},
	SlowLink: {longest: 8 * sec, targets: (*Cluster).nodeNames, inject: injection.slowLink,
		delays: []time.Duration{50 * ms, 100 * ms, 400 * ms}},

	SlowHandlers: {longest: 8 * sec, inject: injection.slowHandlers, delays: []time.Duration{50 * ms, 500 * ms, 3 * sec}},

	NodePartition:     {longest: 8 * sec, targets: (*Cluster).partitions, inject: injection.nodePartition},
	NodeFreeze:        {longest: 8 * sec, targets: (*Cluster).nodeNames, inject: injection.freeze},
	QuorumLoss:        {shortest: 5 * sec, longest: 10 * sec, targets: (*Cluster).nodeNames, inject: injection.loseQuorum},
	ClientPartition:   {longest: 20 * sec, targets: (*Cluster).clientHosts, inject: injection.clientPartition},
	ConnectionReset:   {longest: sec, targets: (*Cluster).nodeNames, inject: injection.connectionReset},
	LostResponses:     {longest: 4 * sec, inject: func(f injection) { f.holdLoss(&f.history.lostResponses) }},
	LostAcks:          {longest: 8 * sec, inject: func(f injection) { f.holdLoss(&f.history.lostAcks) }},
	Rebalance:         {longest: 8 * sec, inject: injection.rebalance},
	CoordinatorChange: {shortest: 4 * sec, longest: 8 * sec, inject: injection.changeCoordinator},
	ForgottenProducer: {shortest: 4 * sec, longest: 8 * sec, inject: injection.forgetProducer},
	AppCrash:          {longest: 2 * sec, targets: (*Cluster).appHosts, inject: injection.appCrash},
	StoreErrors:       {longest: 8 * sec, inject: func(f injection) { f.hold(f.store.Fail) }},

	// The delays range from the network's latency to beyond the client's interval between acks.
	CrashAfterDelivery: {longest: 4 * sec, inject: injection.arm, waits: true,
		delays: []time.Duration{2 * ms, 10 * ms, 50 * ms, 200 * ms}},
	CrashBeforeAck: {longest: 4 * sec, inject: injection.arm, waits: true},
	CrashAfterAck:  {longest: 4 * sec, inject: injection.arm, waits: true},
	CrashBeforePublish: {longest: 4 * sec, inject: injection.arm, waits: true,
		delays: []time.Duration{0, 200 * ms, 200 * ms, 600 * ms}},
	CrashAfterPublish: {longest: 4 * sec, inject: injection.arm, waits: true},

	CrashBeforeCommit:  atPoint,
	CrashAfterCommit:   atPoint,
	FailedCommit:       atPoint,
	LostCommitResponse: atPoint,
	DatabaseError:      atPoint,
	CrashBeforeCall:    atPoint,
	CrashAfterCall:     atPoint,
	RefusedCall:        atPoint,
	UnavailableService: atPoint,
	LostCallResponse:   atPoint,
	CrashAtPoint:       atPoint,
}

// The suffixes of a NodePartition's target. A plain name isolates the node from all hosts.
const (
	toPeers   = "->peers"
	fromPeers = "<-peers"
	withPeers = "<->peers"
)

func (c *Cluster) partitions() (targets []string) {
	for _, name := range c.nodeNames() {
		targets = append(targets, name, name+toPeers, name+fromPeers, name+withPeers)
	}
	return targets
}

func (c *Cluster) clientHosts() []string { return snapshot(c, &c.clients) }

func (c *Cluster) appHosts() (hosts []string) {
	for _, a := range snapshot(c, &c.apps) {
		hosts = append(hosts, a.host)
	}
	return hosts
}

// injection is one occurrence of a fault. Its target is valid.
type injection struct {
	*Cluster
	healed context.Context // ends the fault early
	appreplay.Fault
}

// noteEffect records that the fault has taken effect.
func (f injection) noteEffect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.effective, f.Fault) {
		f.effective = append(f.effective, f.Fault)
	}
}

// logFault logs the fault's effect.
func (f injection) logFault(mark, host string, lasts time.Duration, format string, args ...any) {
	f.Cluster.logFault(mark, host, lasts, format, args...)
	if Fault(f.Kind) != AppCrash { // it loses acks first, but only its kill counts
		f.noteEffect()
	}
}

// crash kills a program, unless that is down.
func (f injection) crash(a *app) {
	if a.crash(f.Kind) {
		f.noteEffect()
	}
}

// hold logs the fault and keeps it switched on for its duration.
func (f injection) hold(set func(on bool)) {
	f.holdAs(strings.TrimSuffix(f.Kind+": "+f.Target, ": "), set)
}

// holdAs is hold with another text for the log.
func (f injection) holdAs(name string, set func(on bool)) {
	f.logFault(markFault, f.host(), f.For, "%s for %v", name, f.For)
	set(true)
	sleep(f.healed, f.For)
	set(false)
}

func (f injection) host() string {
	return strings.NewReplacer(withPeers, "", toPeers, "", fromPeers, "").Replace(f.Target)
}

func (f injection) node() *node { return f.allNodes()[f.nodeIndex(f.host())] }

func (f injection) outage(down func(*node), nodes ...*node) {
	f.hold(func(on bool) {
		change := (*node).start
		if on {
			change = down
		}
		var all sync.WaitGroup
		for _, n := range nodes {
			all.Go(func() { change(n) })
		}
		all.Wait()
	})
}

// clientPartition is not logged for a host that never connects, such as a test command that only waits.
func (f injection) clientPartition() {
	end := time.Now().Add(f.For)
	ctx, cancel := context.WithDeadline(f.healed, end)
	defer cancel()
	f.network.Isolate(f.Target, true)
	defer f.network.Isolate(f.Target, false)
	for !f.network.IsInUse(f.Target) {
		if !sleep(ctx, pollInterval) {
			return
		}
	}
	left := time.Until(end).Round(time.Millisecond)
	f.logFault(markFault, f.Target, left, "%s: %s for %v", f.Kind, f.Target, left)
	<-ctx.Done()
}

func (f injection) nodePartition() {
	name, peers := f.host(), f.nodeNames()
	if name == f.Target {
		f.hold(func(on bool) { f.network.Isolate(name, on) })
		return
	}
	f.hold(func(on bool) {
		for _, peer := range peers {
			f.network.Cut(name, peer, on && f.Target != name+fromPeers)
			f.network.Cut(peer, name, on && f.Target != name+toPeers)
		}
	})
}

func (f injection) freeze() { f.hold(func(on bool) { f.network.Freeze(f.Target, on) }) }

// loseQuorum freezes all nodes but the target.
func (f injection) loseQuorum() {
	others := f.otherNodes()
	f.holdAs(fmt.Sprintf("%s: %s frozen", f.Kind, strings.Join(others, ", ")), func(on bool) {
		for _, name := range others {
			f.network.Freeze(name, on)
		}
	})
}

func (f injection) slowLink() {
	others := f.otherNodes()
	f.holdAs(fmt.Sprintf("%s: %s is %v away", f.Kind, f.Target, f.After), func(on bool) {
		var delay time.Duration
		if on {
			delay = f.After
		}
		for _, name := range others {
			f.network.Delay(f.Target, name, delay)
			f.network.Delay(name, f.Target, delay)
		}
	})
}

func (f injection) otherNodes() []string {
	return slices.DeleteFunc(f.nodeNames(), func(name string) bool { return name == f.Target })
}

func (f injection) connectionReset() {
	f.logFault(markFault, f.Target, 0, "%s: %s", f.Kind, f.Target)
	f.network.Reset(f.Target)
}

// appCrash drops acks for the fault's duration, and then kills the function.
func (f injection) appCrash() {
	stop := f.lose(&f.history.lostAcks, fmt.Sprintf("%s before the %s of %s", LostAcks, f.Kind, f.Target))
	defer stop()
	sleep(f.healed, f.For)
	a := f.findApp(f.Target)
	if !f.isStartingUp(a) {
		f.crash(a)
	}
}
