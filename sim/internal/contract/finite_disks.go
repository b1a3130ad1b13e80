package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// finiteDisks lets a publisher fill disks of different sizes. Publishes must succeed for as long as
// a quorum has space, and be refused after that. Then the operator makes room in one of the
// documented ways, and every replica must catch up.
func (c *cluster) finiteDisks() {
	const low, small = 64 << 10, 256 << 10
	c.options.Limits.FreeLow, c.options.Limits.FreeHigh = low, low*3/2
	c.options.Limits.SegmentBytes, c.options.Harm.MixedSettings = 16<<10, 0
	c.options.Limits.StraightBytes = random.Pick(c.rand, -1, 1<<10)
	c.options.Limits.WindowBytes = random.Pick(c.rand, 16<<10, 0)
	c.create()
	order := c.rand.Perm(len(c.Nodes))
	first, second := c.Nodes[order[0]], c.Nodes[order[1]]
	first.SetCapacity(small)
	second.SetCapacity(random.Pick[uint64](c.rand, 0, small, 2*small))
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t"})
	c.settle()

	stop := second.Harm.Capacity > 0 && c.coin()
	refused := c.fill(3*small, func() {
		if stop && first.Up && world.FiringAlerts(first)[world.DiskLow] {
			first.Crash(config.LoseUnsynced)
		}
	})
	c.equal("publishes were refused", refused, second.Harm.Capacity > 0)
	c.checkReports()
	c.startNodes()
	c.disrupt()
	c.wait(time.Second) // a replay of the journal fills the disk again
	c.makeRoom()
	// A restart forgets that a disk was low, so the alert alone can be off before any space has been freed.
	for _, n := range c.Nodes {
		c.eventually(string(n.ID)+" has space", func() bool {
			return n.Harm.Capacity == 0 || n.Disk.Used()+c.options.Limits.FreeHigh <= n.Harm.Capacity
		})
	}
	c.eventually("no disk is low", func() bool { return !world.FiringAlerts(c.Nodes...)[world.DiskLow] })
	c.resolves(c.Diverging)
	c.wait(time.Second)
	c.publish(1)
	c.awaitStatus(true)
}

// refuseOneBatch leaves the leader of "t" above the threshold, but without room for a large batch, whose publisher
// gives up. The disk may count as low while it holds up a write, but no longer.
func (c *cluster) refuseOneBatch(low uint64) {
	n := c.Node(c.topic("t").Partitions[0].Leader)
	n.Disk.SetFree(low + low/8)
	c.wait(3 * time.Second)
	refusal := c.await(c.send(n, publishTo(0, batch.Message{Payload: make([]byte, low/4)})))
	c.failed("a batch that does not fit", refusal.err, model.ReasonDiskFull)
	c.eventually("a disk above the threshold is no longer low",
		func() bool { return !world.FiringAlerts(n)[world.DiskLow] })
	n.Disk.SetFree(3 * low)
	c.settle()
}

// slowCheckpoint fills the only node's disk while a checkpoint does not complete, so that the journal is
// as long as it can get. After a crash, the node must have room to replay it.
func (c *cluster) slowCheckpoint() {
	const low, capacity, size = 16 << 10, 400 << 10, 4 << 10
	c.options.Nodes = 1
	c.options.Limits.FreeLow, c.options.Limits.FreeHigh = low, low*3/2
	c.options.Limits.StraightBytes = random.Pick(c.rand, -1, 1<<10)
	c.create()
	n := c.Nodes[0]
	n.SetCapacity(capacity)
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t", Settings: model.TopicSettings{Replicas: 1}})
	c.settle()

	checkpoint := world.OperationKind{Class: world.ClassDisk, Verb: "create", Object: "checkpoint.tmp"}
	delayed := false
	c.Tap = func(op world.Operation) simdisk.Fate {
		if op.OperationKind == checkpoint {
			delayed = true
			n.DelayWork()
		}
		return simdisk.Proceed
	}
	var responses []*response
	for range capacity / size {
		responses = append(responses, c.send(n, publishTo(0, batch.Message{Payload: make([]byte, size)})))
		c.wait(20 * time.Millisecond)
	}
	c.require(delayed, "no checkpoint began while the disk filled")
	c.Tap = nil
	c.restart(n)
	acked := slices.DeleteFunc(responses, func(r *response) bool { return !r.done || r.err != nil })
	stored := len(c.read("t"))
	c.require(stored >= len(acked), "%d messages are stored, but %d were acknowledged", stored, len(acked))
}

// compactedDisks overwrites a few keys until it has published several times what the disks hold.
// Compaction alone must make room for that, whatever the size of a segment.
func (c *cluster) compactedDisks() {
	const low, capacity = 64 << 10, 256 << 10
	c.options.Limits.FreeLow, c.options.Limits.FreeHigh = low, low*3/2
	c.options.Limits.SegmentBytes, c.options.Harm.MixedSettings = random.Pick[int64](c.rand, 16<<10, 1<<20), 0
	c.create()
	for _, n := range c.Nodes {
		n.SetCapacity(capacity)
	}
	c.startNodes()
	c.admin(&call.WithOptions{Request: &call.CreateTopic{Name: "t"},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompact,
			MinLag: random.Pick(c.rand, 0, 10*time.Second)}}})
	c.settle()
	const size = 3 << 10
	keys := random.Pick(c.rand, 2, 3) // three are the most that the manual allows for this threshold
	for i := range 2 * capacity / size {
		update := publishTo(0, batch.Message{Key: []byte{byte(i % keys)}, Payload: make([]byte, size)})
		c.wait(50 * time.Millisecond)
		c.eventually("compaction makes room", func() bool { return c.try(update).err == nil })
	}
}

// fill publishes up to a number of bytes, and reports whether it was refused for lack of space first.
func (c *cluster) fill(bytes int, afterEach func()) (refused bool) {
	size, pause := random.Pick(c.rand, 3<<10, 8<<10), random.Pick(c.rand, 100, 200)*int(time.Millisecond)
	for sent := 0; sent < bytes; {
		c.wait(time.Duration(pause))
		err := c.try(publishTo(0, batch.Message{Payload: make([]byte, size)})).err
		switch {
		case err == nil:
			sent += size
			afterEach()
		case err.Reason == model.ReasonDiskFull && c.lacksQuorumWithSpace():
			return true
		case c.parent.Excused(world.SpaceRunsOutInPublish, c.ranOutOfSpace(err)):
			next := c.try(publishTo(0, batch.Message{Payload: make([]byte, size)})).err
			c.failed("a publish after the space has run out", next, model.ReasonDiskFull)
			return true
		default: // also while the leadership moves off a low disk
			c.require(err.Code == model.ResourceExhausted, "publishing on a disk that fills: %v", err)
			c.require(c.Loop.Now < 10*patience, "publishing does not resume: %v", err)
		}
	}
	return false
}

// ranOutOfSpace reports whether a publish has timed out because the follower that replaces a stopped one became full.
func (c *cluster) ranOutOfSpace(err *model.Error) bool {
	isAnyDown := slices.ContainsFunc(c.Nodes, func(n *world.Node) bool { return !n.Up })
	return err.Reason == model.ReasonUnknownOutcome && isAnyDown && c.lacksQuorumWithSpace()
}

func (c *cluster) lacksQuorumWithSpace() bool {
	withSpace := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *world.Node) bool {
		return !n.Up || world.FiringAlerts(n)[world.DiskLow]
	})
	return 2*len(withSpace) <= len(c.Nodes)
}

// makeRoom follows "A disk fills up" in the manual.
func (c *cluster) makeRoom() {
	switch c.rand.IntN(3) {
	case 0:
		c.admin(&call.DeleteTopic{Name: "t"})
		c.admin(&call.CreateTopic{Name: "t"})
		c.settle()
	case 1:
		c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{RetentionBytes: 32 << 10}})
	default:
		for _, n := range c.Nodes {
			n.SetCapacity(0)
		}
	}
}
