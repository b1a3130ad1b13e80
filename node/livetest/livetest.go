// Package livetest runs a real cluster inside a test, as net/http/httptest runs a server.
//
// It owns nodes of node/live in this process: each serves at a free port of 127.0.0.1
// and has its data in a folder of its own. They are named n1, n2 and so on.
//
// Duties and invariants:
//   - who gets a cluster, or a node back, gets it ready to serve;
//   - a node keeps its name, its address and its data for as long as the cluster is there;
//   - what nodes log is dropped; a node that could not go on is an error of its stop.
//
// Different nodes may be stopped, killed and restarted at the same time. Add and Close
// are for when nothing else is under way.
package livetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
)

const (
	// readyTimeout bounds the wait for nodes to be ready, on a machine with much else to do.
	readyTimeout = time.Minute
	// stopTimeout is how long calls under way may take to end at a stop.
	stopTimeout = 10 * time.Second
)

// Cluster is nodes in this process.
type Cluster struct {
	dir   string
	nodes []*node

	releasePorts sync.Once

	options   Options
	authority *tlsnet.Authority // nil without TLS
}

// Start starts a cluster that ends with the test.
func Start(t testing.TB, nodes int) *Cluster {
	t.Helper()
	return StartWith(t, nodes, Options{})
}

// StartWith is Start with options.
func StartWith(t testing.TB, nodes int, options Options) *Cluster {
	t.Helper()
	c, err := NewWith(t.TempDir(), nodes, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// New starts a cluster where there is no testing.TB, as in TestMain and in examples. Its
// data is below dir, which the caller removes after Close.
func New(dir string, nodes int) (*Cluster, error) { return NewWith(dir, nodes, Options{}) }

// NewWith is New with options.
func NewWith(dir string, nodes int, options Options) (c *Cluster, err error) {
	c = &Cluster{dir: dir, options: options}
	if options.TLS {
		if c.authority, err = tlsnet.OpenAuthority(c.certsDir()); err != nil {
			return nil, err
		}
	}
	// All ports are taken before the first node starts, since each must know all addresses.
	for range nodes {
		if _, err := c.announce(); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	if err := c.start(c.nodes); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Addresses are those of all nodes, n1's first, as client.Config takes them.
func (c *Cluster) Addresses() []string {
	all := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		all[i] = n.self.Address
	}
	return all
}

// Add starts one more node, which joins the others, and returns its name.
func (c *Cluster) Add() (name string, err error) {
	n, err := c.announce()
	if err != nil {
		return "", err
	}
	return string(n.self.ID), c.start([]*node{n})
}

// Stop ends a node in good order, as for an upgrade: what it leads is handed over first.
func (c *Cluster) Stop(name string) error {
	n, err := c.find(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return n.stop(ctx)
}

// Kill ends a node at once, as if its process had been killed.
func (c *Cluster) Kill(name string) error {
	n, err := c.find(name)
	if err != nil || n.running == nil {
		return err
	}
	n.running.Kill()
	return n.release()
}

// Restart starts nodes again, and stops those first that still run. Without most of its
// nodes a cluster is never ready: after a failure of that many, name them all at once.
func (c *Cluster) Restart(names ...string) (err error) {
	nodes := make([]*node, len(names))
	for i, name := range names {
		if nodes[i], err = c.find(name); err != nil {
			return err
		}
	}
	for i, n := range nodes {
		if err := c.Stop(names[i]); err != nil {
			return err
		}
		if err := n.listen(); err != nil {
			return err
		}
	}
	return c.start(nodes)
}

// Close ends all nodes. Calls under way need nodes other than their own, so all refuse new
// ones before the first stops.
func (c *Cluster) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var draining, stopping sync.WaitGroup
	for _, n := range c.nodes {
		if n.running != nil {
			draining.Go(func() { n.running.Drain(ctx) })
		}
	}
	draining.Wait()
	errs := make([]error, len(c.nodes))
	for i, n := range c.nodes {
		stopping.Go(func() { errs[i] = n.stop(ctx) })
	}
	stopping.Wait()
	c.releasePorts.Do(func() { // by a second Close, another cluster may have reserved them
		for _, n := range c.nodes {
			ports.Release(n.self.Address)
		}
	})
	return errors.Join(errs...)
}

func (c *Cluster) find(name string) (*node, error) {
	for _, n := range c.nodes {
		if string(n.self.ID) == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("unknown node %q: the nodes are n1 to n%d", name, len(c.nodes))
}

// announce takes a port for a new node, which those started from now on know.
func (c *Cluster) announce() (*node, error) {
	id := fmt.Sprintf("n%d", len(c.nodes)+1)
	// The system could give a port of its own choice to another socket while the node is down.
	addresses, err := ports.Reserve(1)
	if err != nil {
		return nil, err
	}
	n := &node{self: model.Node{ID: model.NodeID(id), Address: addresses[0]}, dir: filepath.Join(c.dir, id)}
	if err := n.listen(); err != nil {
		ports.Release(n.self.Address)
		return nil, err
	}
	c.nodes = append(c.nodes, n)
	return n, nil
}

// start starts nodes that listen, and waits until they are ready or one of them fails.
func (c *Cluster) start(nodes []*node) error {
	var peers []model.Node
	for _, n := range c.nodes {
		peers = append(peers, n.self)
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	ready := make(chan error, len(nodes))
	for _, n := range nodes {
		if err := n.start(peers, c.configure); err != nil {
			return fmt.Errorf("start node %s: %w", n.self.ID, err)
		}
		running := n.running
		go func() { ready <- running.WaitReady(ctx) }()
	}
	for range nodes {
		if err := <-ready; err != nil {
			return err
		}
	}
	return nil
}

// node is one node, running or not.
type node struct {
	self     model.Node
	dir      string
	listener net.Listener // nil: it neither runs nor is about to
	folder   *osdisk.FS   // nil: it does not run
	running  *live.Node   // nil: it does not run
}

func (n *node) listen() (err error) {
	if n.listener, err = net.Listen("tcp", n.self.Address); err != nil {
		return fmt.Errorf("node %s: %w", n.self.ID, err)
	}
	return nil
}

func (n *node) start(peers []model.Node, configure func(*live.Config) error) (err error) {
	if n.folder, err = osdisk.Open(n.dir); err != nil {
		return err
	}
	cfg := live.Config{
		ID: n.self.ID, Peers: peers, FS: n.folder, Journal: journal.New(filepath.Join(n.dir, "journal")),
		Listener: n.listener, Log: slog.New(slog.DiscardHandler), AllowSingleReplica: true,
		OpenFiles: osdisk.DescriptorLimit() / (len(peers) + 1), // the test keeps one share
	}
	if err := configure(&cfg); err != nil {
		return err
	}
	n.running, err = live.Start(cfg)
	return err
}

func (n *node) stop(ctx context.Context) error {
	if n.running == nil {
		return n.release()
	}
	// Nobody else would hear of its failure.
	err := errors.Join(n.running.Stop(ctx), n.running.Failure())
	if err != nil {
		err = fmt.Errorf("node %s: %w", n.self.ID, err)
	}
	return errors.Join(err, n.release())
}

// release gives back the port and the folder of a node that has ended, or never began.
func (n *node) release() (err error) {
	if n.listener != nil {
		_ = n.listener.Close() // most often the node has closed it
	}
	if n.folder != nil {
		err = n.folder.Close()
	}
	n.listener, n.folder, n.running = nil, nil, nil
	return err
}
