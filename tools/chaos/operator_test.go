//go:build integration

package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// operated is a cluster of three real nodes that a test drives through the CLI.
type operated struct {
	*harness.Cluster
	t *testing.T
}

func newOperated(t *testing.T, flags ...string) operated {
	t.Helper()
	return newOperatedWith(t, 3, flags...)
}

func newOperatedWith(t *testing.T, nodes int, flags ...string) operated {
	t.Helper()
	t.Parallel()
	c, err := harness.New("../../bin/tapedeck", t.TempDir(), rand.Uint64()).NewCluster(nodes, flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	return operated{c, t}
}

func (c operated) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// limitDisk puts a node's data on a file system of its own.
func (c operated) limitDisk(n *harness.Node, megabytes int64) {
	c.t.Helper()
	unmount, err := mountTmpfs(n.Data, megabytes*1e6)
	if err != nil {
		c.t.Skipf("mounting is not allowed: %v", err)
	}
	c.t.Cleanup(func() { n.Kill(); unmount() })
}

func (c operated) try(via *harness.Node, command, stdin string) (string, error) {
	return harness.NewCLI(c.Bin, via).Run(c.t.Context(), command, stdin)
}

func (c operated) do(via *harness.Node, command string) string {
	c.t.Helper()
	out, err := c.try(via, command, "")
	c.must(err)
	return out
}

// await repeats a command until its output, or its error, contains a text.
func (c operated) await(via *harness.Node, command, want string) string {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; harness.Sleep(c.t.Context(), 200*time.Millisecond) {
		out, err := c.try(via, command, "")
		if err != nil {
			out = err.Error()
		}
		if strings.Contains(out, want) {
			return out
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s does not print %q:\n%s", command, want, out)
		}
	}
}

// publish sends a megabyte at a time, and returns the first error.
func (c operated) publish(via *harness.Node, megabytes int) error {
	lines := strings.Repeat(strings.Repeat("x", 9999)+"\n", 100)
	for range megabytes {
		if _, err := c.try(via, "pub t --compression none --timeout 4s", lines); err != nil {
			return err
		}
	}
	return nil
}

func TestIntegrationPublishesStopWhenTheQuorumNeedsALowDisk(t *testing.T) {
	c := newOperated(t, "--disk-low", "8MiB")
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.limitDisk(n2, 60)
	c.limitDisk(n3, 36)
	c.must(c.Start(t.Context()))
	c.do(n1, "topic create t --partitions 1")
	c.must(c.publish(n1, 20))
	n3.Kill()
	if err := c.publish(n1, 60); err == nil || !strings.Contains(err.Error(), "nearly full") {
		t.Fatalf("publishing more than the second disk holds: %v", err)
	}
	c.must(c.Dead())
	c.must(n3.Start(t.Context()))
	c.do(n1, "topic update t --retention-bytes 1MiB --retention 1s --force")
	c.await(n1, "topic get t", "survives the loss of 1 node")
	c.must(c.publish(n1, 1))
	c.do(n1, "topic delete t --force")
	c.do(n1, "cluster wait")
	c.must(c.Dead())
}

func TestIntegrationAFullFollowerStaysUpAndCatchesUp(t *testing.T) {
	c := newOperated(t, "--disk-low", "8MiB")
	n1, small := c.Nodes[0], c.Nodes[2]
	c.limitDisk(small, 40)
	c.must(c.Start(t.Context()))
	c.do(n1, "topic create t --partitions 1")
	c.do(n1, "topic create other --partitions 1")
	c.must(c.publish(n1, 42))
	_, err := c.try(n1, "pub other", strings.Repeat(strings.Repeat("y", 9999)+"\n", 300))
	c.must(err)
	c.await(n1, "cluster status", "DISK NEARLY FULL")
	c.await(n1, "topic get t", "AT RISK")
	c.must(c.Dead())
	small.Kill()
	c.must(small.Start(t.Context()))
	c.do(small, "topic delete t --force")
	c.do(n1, "cluster wait")
	c.await(n1, "topic get other", "survives the loss of 1 node")
	c.must(c.Dead())
}

func TestIntegrationAWipedFounderCreatesNoSecondCluster(t *testing.T) {
	c := newOperated(t)
	n1, joined := c.Nodes[0], c.Nodes[1:]
	n1.Membership = "--peers=n1=" + n1.Address
	for _, n := range joined {
		n.Membership = "--join=" + n1.Address
	}
	c.must(c.Start(t.Context()))
	c.do(n1, "cluster rebalance")
	c.do(n1, "topic create t --replicas 3")
	c.must(c.publish(n1, 1))
	id := strings.TrimSpace(c.do(n1, "cluster id"))
	rejoins := func() {
		t.Helper()
		c.must(n1.Start(t.Context()))
		c.await(n1, "cluster id", id)
		c.must(c.AwaitWhole(t.Context(), time.Minute, nil))
		c.do(n1, "cluster wait")
	}
	n1.Kill()
	c.must(n1.Wipe())
	rejoins()

	// This time its peers reach it only after it has created a cluster.
	n1.Kill()
	c.must(n1.Wipe())
	for _, n := range joined {
		n.Pause()
	}
	c.must(n1.Start(t.Context()))
	for _, n := range joined {
		n.Resume()
	}
	select {
	case <-n1.Process().Ended:
	case <-time.After(time.Minute):
		t.Fatal("n1 keeps serving a second cluster")
	}
	if err := n1.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "member of cluster") {
		t.Fatalf("restarting n1: %v", err)
	}
	_, err := os.Stat(filepath.Join(n1.Data, "CONFLICT"))
	c.must(err)
	c.do(joined[0], "node rebuild --yes --data "+n1.Data)
	rejoins()
}

func TestIntegrationTheStatusShowsALostNode(t *testing.T) {
	c := newOperated(t)
	n1, lost := c.Nodes[0], c.Nodes[2]
	c.must(c.Start(t.Context()))
	c.do(n1, "topic create t")
	c.do(n1, "topic create single --partitions 3 --replicas 1")
	c.do(n1, "topic get single")
	lost.Kill()
	c.await(n1, "topic get t", "can lose 0 more nodes now")
	if plan := c.await(n1, "cluster rebalance --dry-run", "add a node"); strings.Contains(plan, "starts in") {
		t.Errorf("a move is announced that cannot start:\n%s", plan)
	}
	for line := range strings.Lines(c.await(n1, "cluster status", "NOT REACHABLE")) {
		if strings.Contains(line, "NOT REACHABLE") && !strings.HasSuffix(line, " 0\n") {
			t.Errorf("the lost node still leads: %s", line)
		}
	}
}
