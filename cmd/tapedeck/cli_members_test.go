package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/nodecmd"
	"github.com/tapedeck/tapedeck/disk/journal"
)

func TestCommandsAboutMembers(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 4, "").Nodes[3].URL()}
	s.ok("", "topic create orders")
	s.ok("one\ntwo\nthree\n", "pub orders")
	s.ok("", "node list", "n4", "REPLICAS", "reachable")

	// Whichever three nodes hold it, draining n1 and n2 one after the other moves things.
	s.ok("", "node drain n1", "n1: empty")
	s.ok("", "node list", "draining")
	s.fails("node drain n2", "add a node first")
	s.ok("", "node drain n1 --undo", "takes replicas again")
	s.ok("", "partition move orders 0 --from n2 --to n1", "moved from n2 to n1")
	s.fails("partition move orders 0 --from n2 --to n1", "n1")
	s.ok("", "partition transfer orders 0 --to n1", "handed over to n1")
	s.fails("partition transfer orders 0 --to n2", "no replica")
	s.ok("", "node rebuild n3", "fresh copy")
	s.fails("node rebuild n9", "n9")

	s.fails("node remove n2", "drain it first")
	s.ok("", "node drain n2 --json", `{"node":"n2"}`)
	s.ok("", "node remove n2", "removed")
	s.ok("", "node list --json", `"node":"n3"`)
	s.ok("", "fetch orders", "one", "two", "three")
}

// A node that is rebuilt or removed knows least of how far that is: what is said to be
// done is done by another node's word.
func TestANodeIsNotAskedAboutItself(t *testing.T) {
	t.Parallel()
	c := startTestCluster(t, 4, "")
	itself, other := shell{t, c.Nodes[3].URL()}, shell{t, c.Nodes[0].URL()}
	itself.ok("", "topic create orders --partitions 40")
	itself.ok("", "node rebuild n4", "fresh copy")
	if out := other.ok("", "node list --json"); strings.Count(out, `"changing":0`) != 4 {
		t.Errorf("n4 is said to be rebuilt, and has replicas that are being made:\n%s", out)
	}
	itself.ok("", "node drain n4", "empty")
	itself.ok("", "node remove n4", "removed")
	if out := other.ok("", "node list --json"); strings.Contains(out, `"node":"n4"`) {
		t.Errorf("n4 is said to be removed, and is there:\n%s", out)
	}
}

// Between two nodes of an upgrade nothing else is asked: what lacks a copy is not complete.
func TestClusterWaitMissesANodeAndItsCopies(t *testing.T) {
	c := startTestCluster(t, 3, "")
	s := shell{t, c.Nodes[0].URL()}
	s.ok("", "topic create orders")
	s.ok("", "cluster wait", "complete: 3 nodes")
	c.Kill(c.Nodes[2])
	s.fails("cluster wait --within 1s", "no response from n3")
	s.fails("cluster wait --within 1s", "under-replicated", "orders/0")
	s.ok("", "topic get orders", "at risk")
	s.ok("", "node list", "NOT REACHABLE")
	s.ok("", "cluster rebalance --dry-run", "n1 cannot reach n3")
}

// Most of a cluster's nodes came back empty: they answer, and nothing is complete.
func TestClusterWaitMissesWhatIsLost(t *testing.T) {
	addresses, err := nodecmd.Consecutive("127.0.0.1:0", 3)
	if err != nil {
		t.Fatal(err)
	}
	data := nodecmd.ClusterData{Dir: t.TempDir(), Journal: journal.Own}
	start := func() *nodecmd.Cluster {
		c, err := nodecmd.StartCluster(addresses, data, nil, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := start()
	if err := c.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	shell{t, c.Nodes[0].URL()}.ok("", "topic create orders")
	if err := c.Stop(10 * time.Second); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"n1", "n2"} {
		if err := os.RemoveAll(filepath.Join(data.Dir, n)); err != nil {
			t.Fatal(err)
		}
	}
	c = start()
	defer func() { _ = c.Stop(time.Second) }()
	shell{t, c.Nodes[0].URL()}.fails("cluster wait --within 2s",
		"no cluster metadata yet on n1, n2", "under-replicated")
	shell{t, c.Nodes[2].URL()}.fails("cluster wait --within 2s", "under-replicated")
	shell{t, c.Nodes[0].URL()}.ok("", "cluster status", "n1 has no cluster metadata")
}
