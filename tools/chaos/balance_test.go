//go:build integration

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// startThreeOfFour starts three nodes, and returns a fourth that can join them. The disks have sizes in megabytes.
func startThreeOfFour(t *testing.T, megabytes [4]int64) (c operated, fourth *harness.Node) {
	t.Helper()
	c = newOperatedWith(t, 4, "--disk-low", "8MiB", "--repair-after", "5s")
	for i, n := range c.Nodes {
		c.limitDisk(n, megabytes[i])
	}
	fourth = c.Nodes[3]
	fourth.Membership = "--join=" + c.Nodes[0].Address
	c.Nodes = c.Nodes[:3]
	c.must(c.Start(t.Context()))
	return c, fourth
}

func (c operated) join(n *harness.Node) {
	c.t.Helper()
	c.Nodes = append(c.Nodes, n)
	c.must(n.Start(c.t.Context()))
}

// createFilled creates a topic with one partition of so many messages of 10 kB.
func (c operated) createFilled(topic string, messages int) {
	c.t.Helper()
	c.do(c.Nodes[0], "topic create "+topic+" --partitions 1")
	lines := strings.Repeat(strings.Repeat("x", 9999)+"\n", messages)
	_, err := c.try(c.Nodes[0], "pub "+topic+" --compression none", lines)
	c.must(err)
}

// awaitShares waits until the used shares of the file systems, as df shows them, are within 10 points.
func (c operated) awaitShares(megabytes [4]int64) {
	c.t.Helper()
	c.must(c.Await(c.t.Context(), 90*time.Second, func(context.Context) error {
		var shares []int64
		for i, n := range c.Nodes {
			shares = append(shares, 100-freeBytes(n.Data)/(megabytes[i]*1e4))
		}
		if slices.Max(shares)-slices.Min(shares) > 10 {
			return fmt.Errorf("the disks are used by %v percent", shares)
		}
		c.t.Logf("the disks are used by %v percent", shares)
		return nil
	}))
}

// copiedBytes returns the bytes that moves have copied to all nodes.
func (c operated) copiedBytes() (sum float64) {
	c.t.Helper()
	for _, n := range c.Nodes {
		series := fmt.Sprintf("tapedeck_rebalance_copied_bytes_total{node=%q}", n.ID)
		bytes, err := counter(c.t.Context(), n, series)
		c.must(err)
		sum += bytes
	}
	return sum
}

func TestIntegrationAFourthNodeEvensOutTheDisks(t *testing.T) {
	const smallTopics, small, largeTopics, large = 12, 15, 4, 1500 // messages
	disks := [4]int64{200, 200, 200, 200}
	c, fourth := startThreeOfFour(t, disks)
	for i := range smallTopics {
		c.createFilled(fmt.Sprint("small", i), small)
	}
	for i := range largeTopics {
		c.createFilled(fmt.Sprint("large", i), large)
	}
	c.join(fourth)
	t.Log(c.do(fourth, "cluster rebalance"))
	c.awaitShares(disks)

	// The new node must get a quarter of three copies.
	const minimum = 3 * (smallTopics*small + largeTopics*large) * 1e4 / 4
	copied := c.copiedBytes()
	t.Logf("%.1f MB were copied, %.2f times the minimum", copied/1e6, copied/minimum)
	if copied > 1.5*minimum {
		t.Error("too much was copied")
	}
	c.must(c.Dead())
}
