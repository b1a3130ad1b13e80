package apptest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/memdisk"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	port        = "7070"
	stopTimeout = 10 * time.Second
	// pubsubPartitions is the default of --pubsub-partitions.
	pubsubPartitions = 4
)

// node is a machine that runs a live.Node or is down.
type node struct {
	cluster *Cluster
	name    string
	disk    *memdisk.Disk
	tls     *tlsnet.Config

	// busy guards the fields below. It is a channel because starts and stops take virtual time.
	busy    chan struct{}
	process *memnet.Process
	running *live.Node // nil while down
}

func nodeName(index int) string { return fmt.Sprint("n", index+1) }

func (c *Cluster) newNode() *node {
	index := len(c.allNodes())
	name := nodeName(index)
	n := &node{cluster: c, name: name, busy: make(chan struct{}, 1), tls: c.nodeTLS(name),
		disk: memdisk.New(c.random(streamDisks + uint64(index)))}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, n)
	return n
}

func (c *Cluster) allNodes() []*node { return snapshot(c, &c.nodes) }

func (c *Cluster) nodeNames() (names []string) {
	for _, n := range c.allNodes() {
		names = append(names, n.name)
	}
	return names
}

func (c *Cluster) peers() (peers []model.Node) {
	for _, n := range c.allNodes() {
		peers = append(peers, model.Node{ID: model.NodeID(n.name), Address: net.JoinHostPort(n.name, port)})
	}
	return peers
}

// target returns the named node and logs what the test does to it.
func (c *Cluster) target(action, name string) *node {
	c.t.Helper()
	nodes := c.allNodes()
	for _, n := range nodes {
		if n.name == name {
			c.logFault(markFault, name, c.options.Timeout, "%s %s", action, name)
			return n
		}
	}
	c.t.Fatalf("unknown node %q: the nodes are n1 to n%d", name, len(nodes))
	return nil
}

// Crash cuts a node's power. It loses a random part of the data that was not fsynced.
func (c *Cluster) Crash(name string) {
	c.t.Helper()
	c.target("crash", name).crash()
}

// Stop shuts a node down gracefully, transferring leadership first.
func (c *Cluster) Stop(name string) {
	c.t.Helper()
	c.target("stop", name).stop()
}

// Restart starts a node, and stops it first if it is running. It does not wait for the node to be ready.
func (c *Cluster) Restart(name string) {
	c.t.Helper()
	n := c.target("restart", name)
	n.stop()
	n.start()
}

// Isolate disconnects a node, a program or a service of Serve from all other hosts until Heal.
// A program still reaches its databases.
func (c *Cluster) Isolate(name string) {
	c.t.Helper()
	if err := c.isolate(name); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) isolate(name string) error {
	if hosts := slices.Concat(c.nodeNames(), c.appHosts(), c.servers); !slices.Contains(hosts, name) {
		return fmt.Errorf("unknown node or program %.80q: the names are %q", name, hosts)
	}
	c.logFault(markFault, name, c.options.Timeout, "isolate %s", name)
	c.network.Isolate(name, true)
	return nil
}

// Add starts another node, waits until it has joined, and returns its name.
func (c *Cluster) Add() string {
	c.t.Helper()
	n := c.newNode()
	c.log.event(markNotice, n.name, "add %s", n.name)
	n.start()
	if err := n.awaitReady(); err != nil {
		c.t.Fatal(err)
	}
	return n.name
}

// Heal ends the fault schedule, repairs the network, starts the nodes that are down, and
// waits until they are ready.
func (c *Cluster) Heal() {
	c.t.Helper()
	if c.stopFaults != nil {
		c.stopFaults()
		c.stopFaults = nil
		c.log.event(markNotice, "", "heal")
	}
	c.endFaultPeriods()
	c.network.Heal()
	for _, n := range c.allNodes() {
		n.start()
	}
	for _, n := range c.allNodes() {
		if err := n.awaitReady(); err != nil {
			c.fail(sim.LivenessBroken, "%v", err)
		}
	}
}

func (n *node) lock() (unlock func()) {
	n.busy <- struct{}{}
	return func() { <-n.busy }
}

func (n *node) start() {
	defer n.lock()()
	c := n.cluster
	if n.running != nil || c.history.removed(n.name) {
		return
	}
	n.process = c.network.Process(n.name)
	files, journal := n.disk.Open()
	cfg := live.Config{
		ID: model.NodeID(n.name), Peers: c.peers(), FS: files, Journal: journal,
		Listener: n.process.Listen(port), Dial: n.process.Dial, InterceptContext: n.intercept,
		Log:       slog.New(slog.NewTextHandler(&c.log, nil)),
		OpenFiles: 1 << 16, TLS: n.tls, Auth: c.security.auth,
		Advertise: c.advertised[net.JoinHostPort(n.name, port)],
	}
	if c.options.Pubsub {
		cfg.Adapter = pubsub.Config{Partitions: pubsubPartitions}.Adapter
	}
	if c.options.Kafka {
		cfg.Kafka.Listener = n.process.Listen(kafkaPort)
		cfg.Kafka.Advertise = c.advertised[net.JoinHostPort(n.name, kafkaPort)]
	}
	if c.store != nil {
		cfg.ObjectStore = c.store
	}
	c.log.event(markUp, n.name, "%s starts", n.name)
	var err error
	if n.running, err = live.Start(cfg); err != nil {
		n.process.Kill()
		n.reportError(err)
	}
}

func (n *node) intercept(ctx context.Context, request call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	via := route{node: n.name}
	if address := live.RouteClient(ctx); address != "" {
		via.client, _, _ = net.SplitHostPort(address)
	} else if info, ok := connect.CallInfoForServerContext(ctx); ok {
		via.client, _, _ = net.SplitHostPort(info.PeerAddr)
	} else if address := live.KafkaClient(ctx); address != nil {
		via.client, _, _ = net.SplitHostPort(address.String())
	}
	return n.cluster.serve(via, request, handle)
}

func (n *node) awaitReady() error {
	defer n.lock()()
	if n.running == nil || n.cluster.history.removed(n.name) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	return n.running.WaitReady(ctx)
}

func (n *node) crash() {
	defer n.lock()()
	if n.running == nil {
		return
	}
	n.reportError(n.running.Failure())
	// The network goes first, so that nothing sees how the node reacts to its dead disk.
	n.process.Kill()
	n.disk.Crash()
	n.cluster.log.event(markDown, n.name, "%s loses power", n.name)
	n.running.Kill()
	n.running = nil
}

func (n *node) stop() {
	defer n.lock()()
	if n.running == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	n.reportError(errors.Join(n.running.Stop(ctx), n.running.Failure()))
	n.process.Kill()
	n.cluster.log.event(markDown, n.name, "%s has stopped", n.name)
	n.running = nil
}

// reportError fails the test, unless the node exits because it was removed from the cluster.
func (n *node) reportError(err error) {
	if err != nil && !n.cluster.history.removed(n.name) {
		n.cluster.fail(sim.Crashed, "node %s failed: %v", n.name, err)
	}
}
