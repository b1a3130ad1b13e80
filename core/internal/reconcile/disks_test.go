package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Each partition grows by a segment and then loses one, at its own pace.
func TestRetentionCausesNoLastingMoves(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100, 100, 200)
	groups := slices.Concat(c.addTopic(24, 3, 0), c.addTopic(7, 1, 0), c.addTopic(12, 3, 0))
	cycle := func(rounds int) {
		for round := range rounds {
			for i, id := range groups {
				segment := uint64(point / 4)
				c.disks.sizes[id] = uint64(i%5)*point + segment*uint64((round+i)%(3+i%4))/uint64(3+i%4)
			}
			c.run(2 * time.Second)
		}
	}
	cycle(120)
	c.expectSharesWithin(6)
	copies := c.copies
	cycle(120)
	if c.copies != copies {
		t.Errorf("%d copies in the steady state", c.copies-copies)
	}
}

func TestGrowingTopicsMoveLittle(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100, 100, 100, 100)
	var growing []model.GroupID
	for range 12 {
		growing = append(growing, c.addTopic(1, 3, 0)...) // all on the same three nodes
		c.addTopic(1, 3, point/100)
	}
	for step := range uint64(100) {
		for _, id := range growing {
			c.disks.sizes[id] = step * point / 10
		}
		c.run(2 * time.Second)
	}
	c.expectSharesWithin(1)
	if counts := c.voters(partitions); slices.Max(counts) != slices.Min(counts) || c.copies > 36 {
		t.Errorf("%d copies led to the counts %v", c.copies, counts)
	}
}

func TestANewNodeGetsBytesFromNearlyEmptyDisks(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100)
	for i := range 16 {
		c.addTopic(1, 3, uint64(i/12)*point/100)
	}
	c.joinWith(100)
	c.settle()
	c.expect(partitions, 12, 12, 12, 12)
	c.expectSharesWithin(0)
}

// The third disk is too full. The new node takes four copies at a time, and the old nodes must not use the wait
// to pass that disk's replicas around.
func TestOldNodesWaitForTheMovesToANewNode(t *testing.T) {
	c := newDiskCluster(t, nil, 150, 150, 100, 125)
	for _, topic := range []struct{ partitions, replicas, tenths int }{
		{5, 3, 30}, {1, 3, 15}, {1, 1, 10}, {4, 3, 30}, {6, 3, 30}, {1, 1, 15}, {2, 1, 10}, {5, 3, 30}, {1, 3, 3}, {5, 3, 15},
	} {
		c.addTopic(topic.partitions, topic.replicas, uint64(topic.tenths)*point/10)
	}
	c.must(&call.UpdateRebalance{Pause: true})
	c.joinWith(100)
	c.must(&call.UpdateRebalance{Resume: true})
	c.settle()
	c.expectSharesWithin(5)
	if received := c.storedBytes(testNode(4).ID); c.disks.moved > received*3/2 {
		t.Errorf("%d points moved, and the new node has %d", c.disks.moved/point, received/point)
	}
}

func TestNewPartitionsFollowTheDiskSizes(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 103, 50, 300, 96)
	c.addTopic(65, 1, point)
	c.expect(partitions, 10, 10, 5, 30, 10)
	c.settle()
	if c.copies > 0 {
		t.Errorf("balancing corrected the placement with %d copies", c.copies)
	}
}

// The node with the fewest replicas would otherwise get all new ones.
func TestNewPartitionsAvoidACrowdedNode(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100, 100)
	c.addTopic(1, 1, 60*point)
	c.addTopic(3, 1, point)
	c.settle()
	c.addTopic(9, 1, 0)
	c.settle()
	c.expect(partitions, 1, 4, 4, 4)

	c.must(&call.DeleteTopic{Name: "t0"})
	c.settle()
	c.expect(partitions, 3, 3, 3, 3)
}

func TestANewNodeRelievesFullDisks(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 200, 200)
	c.addTopic(20, 3, 5*point)
	c.lagging = []model.NodeID{"n01"}
	c.run(2 * time.Second)
	c.joinWith(200)
	c.run(18 * time.Second)
	if g := c.reconciler.Status().Moves; c.copies == 0 || g[0].From != "n01" {
		t.Fatalf("no replica leaves the full disk: %+v", g)
	}
	c.lagging = nil
	c.settle()
	c.expectSharesWithin(5)
}

func TestADrainFillsTheEmptiestDisks(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100, 100, 100)
	for i := range 30 {
		c.addTopic(1, 1, uint64(1+i/5%2*9)*point/2)
	}
	c.settle()
	drained := c.storedBytes("n01")
	c.must(&call.DrainNode{Node: "n01"})
	c.settle()
	c.expectSharesWithin(5)
	if c.disks.moved != drained {
		t.Errorf("%d bytes moved to drain %d", c.disks.moved, drained)
	}
}

func TestCompactedMessagesCountForTheirTopic(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100)
	c.addTopic(12, 3, 0)
	c.must(&call.WithOptions{Request: &call.CreateTopic{Name: "kv", Partitions: 4},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompact}}})
	hidden, _ := c.cat.Topic(model.ChunkTopicName("kv"))
	for _, id := range hidden.Partitions {
		c.disks.sizes[id] = 15 * point
	}
	c.joinWith(100)
	c.settle()
	c.expectSharesWithin(0)
	if c.disks.moved != 45*point {
		t.Errorf("%d points moved, want 45", c.disks.moved/point)
	}
}

func TestAPeriodicJobCausesMovesOnlyOnce(t *testing.T) {
	c := newDiskCluster(t, nil, 100, 100, 100, 100)
	c.addTopic(12, 3, 4*point)
	for round := range 3 {
		copies := c.copies
		for _, foreign := range []uint64{40 * point, 0} {
			c.disks.of("n02").foreign = foreign
			c.run(4 * time.Minute)
			if round == 0 {
				c.expectSharesWithin(7)
			}
		}
		if round > 0 && c.copies > copies {
			t.Errorf("run %d of the job caused %d copies", round+1, c.copies-copies)
		}
	}
}
