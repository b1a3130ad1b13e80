//go:build integration

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestIntegrationRetentionGetsPastABatchThatOnlyTheLeaderStores(t *testing.T) {
	c := newOperated(t, "--disk-low", "8MiB")
	n1 := c.Nodes[0]
	c.limitDisk(c.Nodes[1], 52)
	c.limitDisk(c.Nodes[2], 52)
	c.must(c.Start(t.Context()))
	c.do(n1, "topic create t --max-message-bytes 10MiB")
	c.must(c.publish(n1, 18))
	if _, err := c.try(n1, "pub t --timeout 5s", strings.Repeat("x", 8e6)); err == nil {
		t.Fatal("a message that fits on one disk was acknowledged")
	}
	c.do(n1, "topic update t --retention 1s --force")
	c.await(n1, "topic get t", "survives the loss of 1 node")
	c.must(c.publish(n1, 1))
	c.must(c.Dead())
}

func TestIntegrationADiskWithFewInodesIsLow(t *testing.T) {
	c := newOperated(t, "--disk-low", "8MiB")
	n1, small := c.Nodes[0], c.Nodes[2]
	c.limitDisk(small, 100)
	c.must(exec.CommandContext(t.Context(), "mount", "-o", "remount,nr_inodes=100", small.Data).Run())
	c.must(c.Start(t.Context()))
	other := filepath.Join(small.Data, "other")
	c.must(os.Mkdir(other, 0o750))
	for i := range 65 {
		c.must(os.WriteFile(filepath.Join(other, fmt.Sprint(i)), nil, 0o600))
	}
	c.await(n1, "cluster status", "DISK NEARLY FULL")
	c.await(n1, "cluster wait --json", `"lowDisks":["n3"]`)
	c.must(os.RemoveAll(other))
	c.await(n1, "cluster wait --json", `"lowDisks":[]`)
	c.must(c.Dead())
}
