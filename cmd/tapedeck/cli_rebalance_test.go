package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRebalanceCommands(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 3, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("one\n", "pub orders")
	s.ok("", "cluster rebalance --pause", "paused")
	s.ok("", "partition move orders 0 --from n1 --to n2")
	s.fails("topic update orders --replicas 0", "use 1, 3 or 5")
	s.fails("topic update orders --replicas 5", "the cluster has 3 nodes")
	s.ok("", "topic update orders --replicas 3", "1 -> 3")
	s.ok("", "topic get orders", "AT RISK")
	s.await("cluster rebalance --dry-run", "orders/0", "resize", "1 partition pinned")
	s.fails("cluster rebalance --within 1ms", "stopped waiting after 1ms")
	s.fails("cluster rebalance --unpin order", "orders")
	s.ok("", "cluster rebalance --resume")
	s.ok("", "cluster wait")
	s.ok("", "topic get orders", "n1", "n2", "n3")
	s.ok("", "fetch orders", "one")
	// A new metadata leader knows no disks until the nodes have reported.
	s.await("cluster rebalance --dry-run", "CAPACITY", "PLANNED", "(0%)")
	s.await("node list", "USED", "(0%)")
	s.await("node list --json", `"capacityBytes":`)

	// A default that is meant for topic create must never remove replicas.
	config := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(config, []byte("topic:\n  replicas: 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.fails("topic update orders --config "+config, "nothing changed")
}
