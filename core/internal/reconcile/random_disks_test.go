//go:build integration

package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
)

func drawDisks(t *rapid.T, name string, least, most int, sizes ...uint64) []uint64 {
	return rapid.SliceOfN(rapid.SampledFrom(sizes), least, most).Draw(t, name)
}

// fill adds topics until the fullest disk has reached a share. Their partitions have up to largest bytes.
func (c *cluster) fill(t *rapid.T, percent float64, largest uint64, replicas ...int) {
	for len(c.cat.Topics()) < 24 && slices.Max(c.shares()) < percent {
		divisor := rapid.SampledFrom([]uint64{1, 1, 2, 3, 10, 100}).Draw(t, "divisor")
		count := rapid.IntRange(1, 6).Draw(t, "partitions")
		groups := c.addTopic(count, rapid.SampledFrom(replicas).Draw(t, "replicas"), largest/divisor)
		// A disk that held more than its size would report that as its capacity, and lose it again after the moves.
		for slices.Max(c.shares()) > 100 {
			for _, id := range groups {
				c.disks.sizes[id] /= 2
			}
		}
	}
}

func TestIntegrationNewNodesEvenOutTheSharesWithFewBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SampledFrom([][]uint64{{100}, {100, 125, 150}}).Draw(t, "sizes")
		c := newDiskCluster(t, nil, drawDisks(t, "disks", 3, 5, sizes...)...)
		const largest = 3 * point
		c.fill(t, 50, largest, 1, 3, 3)
		c.must(&call.UpdateRebalance{Pause: true})
		c.joinWith(drawDisks(t, "added", 1, 3, sizes...)...)
		least := c.leastToMove()
		c.must(&call.UpdateRebalance{Resume: true})
		c.settle()
		c.expectSharesWithin(10)
		if counts := c.voters(partitions); len(sizes) == 1 && slices.Max(counts)-slices.Min(counts) > 2 {
			t.Fatalf("equal disks have %v replicas", counts)
		}
		if moved := float64(c.disks.moved); moved > 1.5*least+2*largest {
			t.Fatalf("%.1f points moved; %.1f were needed", moved/point, least/point)
		}
	})
}

// Racks, pins, large replicas and very different disks can all keep the shares apart. The moves must still end, and
// must not start again for retention, temporary files or elections.
func TestIntegrationBalancingSettles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		racks := rapid.SampledFrom([][]string{nil, {"a", "b"}, {"a", "b", "c"}, {"a", "a", "b", "c"}}).Draw(t, "racks")
		c := newDiskCluster(t, racks, drawDisks(t, "disks", 3, 6, 50, 100, 100, 400)...)
		c.fill(t, 40, rapid.SampledFrom([]uint64{point, 4 * point, 8 * point}).Draw(t, "largest"), 1, 3)
		c.joinWith(drawDisks(t, "added", 1, 2, 50, 100, 400)...)
		pinned, _ := c.cat.Group(c.cat.Topics()[0].Partitions[0])
		to := testNode(len(c.cat.Nodes()) - 1).ID
		if c.try(&call.MovePartition{Topic: "t0", From: pinned.Replicas[0].Node, To: to}) != nil {
			t.Skip("balancing has moved it first")
		}
		c.settle()
		c.run(deleteAfter) // the freed space can admit further moves
		c.settle()
		if g, _ := c.cat.Group(pinned.ID); !holds(g, to) {
			t.Fatalf("the pinned partition moved to %v", g.Replicas)
		}

		copies := c.copies
		d := c.disks.of(testNode(rapid.IntRange(0, 2).Draw(t, "node")).ID)
		for _, topic := range c.cat.Topics()[:min(len(c.cat.Topics()), 4)] {
			d.foreign = d.size/10 - d.foreign
			for _, id := range topic.Partitions {
				c.disks.electing[id] = true
			}
			c.run(5 * time.Second)
			clear(c.disks.electing)
		}
		if c.copies != copies {
			t.Fatalf("%d more copies after the moves had ended", c.copies-copies)
		}
	})
}

// leastToMove returns the bytes that must move for all shares to be equal.
func (c *cluster) leastToMove() (bytes float64) {
	var stored, capacity float64
	for _, n := range c.cat.Nodes() {
		stored += float64(c.storedBytes(n.ID))
		capacity += float64(c.disks.of(n.ID).size)
	}
	for _, n := range c.cat.Nodes() {
		bytes += max(float64(c.storedBytes(n.ID))-stored/capacity*float64(c.disks.of(n.ID).size), 0)
	}
	return bytes
}
