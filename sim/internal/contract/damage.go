package contract

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// findInSegments returns a segment file that contains data, or "", and the data's position.
func findInSegments(n *world.Node, data []byte) (file string, position int64) {
	for _, f := range n.Disk.Files() {
		if i := bytes.Index(n.Disk.Bytes(f.Name), data); i >= 0 && strings.HasPrefix(f.Name, "segments/") {
			return f.Name, int64(i)
		}
	}
	return "", 0
}

// corruption damages one message on the leader and on none, one or both of the followers.
func corruption(c *cluster) {
	c.start(1, func(n *node.Config) { n.Core.Timing.CheckpointAfter = time.Second })
	published := slices.Concat(c.publish(1), c.publish(1), c.publish(1))
	c.wait(time.Second)
	c.admin(&call.CreateTopic{Name: "other"}) // a checkpoint needs a new journal record
	c.wait(3 * time.Second)
	c.restart(c.Nodes...) // empties the caches
	c.wait(time.Second)
	leader, offset, copies := c.Node(c.topic("t").Partitions[0].Leader), c.rand.IntN(3), 1+c.rand.IntN(3)
	var flip func()
	for i := range copies {
		n := c.Nodes[(leader.Index+i)%3]
		file, position := findInSegments(n, published[offset].Payload)
		flip = func() { c.require(n.Disk.FlipBit(file, 8*position) == nil, "%s has not stored the message", n.ID) }
		flip()
	}
	if copies == len(c.Nodes) {
		c.refused(model.DataLoss, &call.Fetch{Topic: "t", Offset: model.Offset(offset)})
		c.equal("unrepaired batches", leader.Host.Shard().Load().Unrepaired, 1)
		flip() // the last copy is intact again
		c.wait(5 * time.Second)
	}
	c.equal("messages", c.read("t"), published)
	file, _ := findInSegments(leader, published[offset].Payload)
	c.require(file != "" && leader.Host.Shard().Load().Repaired == 1, "%s has not repaired its copy", leader.ID)
	c.unreadCorruption()
	c.checkIdle()
	c.corruptJournal()
}

// corruptJournal damages a synced record while a node is down. The node must not start without what it has
// acknowledged, which the world's invariants check. Then the operator rebuilds it.
func (c *cluster) corruptJournal() {
	c.options.Timing.CheckpointAfter = time.Minute
	c.start(1)
	published := slices.Concat(c.publish(1), c.publish(1), c.publish(1))
	n := c.anyNode()
	n.Crash(c.DrawUnsynced(c.rand))
	if faults.Corrupt(n, c.rand, "journal/") {
		n.Start()
		c.wait(time.Second)
		n.Crash(config.LoseUnsynced)
		n.Wipe()
	}
	c.startNodes()
	c.equal("messages after the rebuild", c.read("t"), published)
}

// unreadCorruption damages a message that no client reads, so only the background scan can find it.
func (c *cluster) unreadCorruption() {
	c.start(2, func(n *node.Config) {
		n.Core.Timing.ScrubEvery = 2 * time.Second
		n.Core.Timing.CheckpointAfter = time.Second // it writes the small batches to their segments
	})
	messages := c.messages(6)
	for i, m := range messages {
		c.must(publishTo(model.Partition(i%2), m))
	}
	c.wait(3 * time.Second)
	n, payload := c.anyNode(), random.Pick(c.rand, messages...).Payload
	file, position := findInSegments(n, payload)
	c.require(n.Disk.FlipBit(file, 8*position) == nil, "%s has not stored the message", n.ID)
	c.eventually("the background scan repairs the message", func() bool {
		file, _ := findInSegments(n, payload)
		return file != ""
	})
}

func (c *cluster) startTiered() {
	c.options.Objects.Latency = 10 * time.Millisecond
	c.start(1)
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{LocalRetentionTime: time.Second}})
}

func (c *cluster) publishAndEvict() []batch.Message {
	messages := c.publish(2)
	c.eventually("the messages are evicted", func() bool { return c.Objects.Unfinished() == "" })
	return messages
}

func storeProblems(c *cluster) {
	c.lostObject()
	c.checkIdle()
	c.storeOutage()
}

// storeOutage checks that only reads of evicted messages fail while the store is down.
func (c *cluster) storeOutage() {
	c.startTiered()
	c.subscribe("s", settings{Mode: c.anyMode()})
	// Only the object has the append time of a batch in its middle, which a lag query looks for.
	c.publish(1)
	c.equal("deliveries", c.member(sub).drain(), span(0, 1))
	c.publish(1)
	c.publishAndEvict()
	c.restart(c.Nodes...) // empties the caches
	c.Objects.Down = true
	c.publish(1)
	c.equal("lag during the outage", c.subscription().Partitions[0].Lag, 4)
	c.eventually("a fetch reports the outage", func() bool {
		err := c.await(c.send(c.anyNode(), &call.Fetch{Topic: "t"})).err
		c.require(err != nil, "a fetch of evicted messages succeeded without the store")
		return err.Reason == model.ReasonObjectStore
	})
	c.Objects.Heal()
	c.equal("deliveries after the outage", c.member(sub).drain(), span(1, 5))
}

// lostObject loses an evicted message's object, and then restores from a damaged backup.
func (c *cluster) lostObject() {
	c.startTiered()
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.publishAndEvict()
	c.publishAndEvict()
	c.failed("restore without a backup", c.restore(0), model.NotFound)
	store, source, group := c.Objects.Store, c.Objects.ClusterID, c.topic("t").Topic.Partitions[0]
	backup := store.Clone()
	key := c.LeaderOf(group).Host.Shard().Replica(group).Machine().(*partition.Machine).ObjectKeys()[0]
	c.Objects.Damaged = true
	store.Lose(key)
	c.restart(c.Nodes...) // empties the caches
	c.mentions(c.refused(model.ReasonObjectLost, &call.Fetch{Topic: "t"}).Message, key)
	c.eventually("a pull reports the lost object", func() bool {
		r := c.try(&call.Pull{Subscription: sub, Member: "m", Wait: time.Second})
		c.require(r.err != nil || len(r.result.(*call.PullResult).Ranges) == 0, "a pull skipped the lost object")
		return r.err != nil && r.err.Reason == model.ReasonObjectLost
	})
	c.equal("cursor", c.subscription().Partitions[0].Cursor, 0)
	c.publish(1)

	c.create()
	c.Objects.Attach(backup)
	c.Objects.Restored = true
	c.startNodes()
	c.failed("restore of an unknown cluster", c.restore(source+1), model.NotFound)
	switch c.rand.IntN(3) {
	case 0:
		c.admin(&call.CreateTopic{Name: "used"})
		c.failed("restore into a cluster with topics", c.restore(source), model.FailedPrecondition)
	case 1:
		for _, o := range backup.Objects(model.FormatClusterID(source)) {
			backup.Corrupt(o.Key)
		}
		c.failed("restore of a corrupt catalog", c.restore(source), model.DataLoss)
	default:
		err := c.restore(0)
		c.require(err == nil, "restore: %v", err)
		c.equal("restored messages", c.member(sub).drain(), span(0, 4))
		c.failed("second restore", c.restore(source+1), model.FailedPrecondition)
	}
}

func (c *cluster) restore(source uint64) (err *model.Error) {
	c.eventually("the restore ends", func() bool {
		r := c.try(&call.Restore{Source: source})
		err = r.err
		return err != nil || r.result.(*call.RestoreStatus).Done
	})
	return err
}

// malformedPackets precedes every packet with a copy that has a valid checksum, but is
// truncated, has an unknown item or format, or comes from an invalid sender.
func malformedPackets(c *cluster) {
	const unknown = 0x7f
	c.create()
	c.Intercept(func(from model.NodeID, packet []byte) (model.NodeID, []byte) {
		body, _ := wire.Unseal(slices.Clone(packet))
		switch c.rand.IntN(8) {
		case 0:
			body[0] = unknown
		case 1:
			body = append(body, unknown)
		case 2:
			from = "Invalid Name"
		default:
			body = body[:c.rand.IntN(len(body))]
		}
		return from, (&wire.Codec{Buf: body}).Sealed().Join()
	})
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t"})
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.disrupt()
	var published []batch.Message
	for range 20 {
		published = append(published, c.publish(1)...)
	}
	c.equal("messages", c.read("t"), published)
	c.equal("deliveries", c.member(sub).drain(), span(0, len(published)))
	c.eventually("newer packets are counted", func() bool { return c.anyNode().Host.Shard().Load().PacketsTooNew > 0 })
}
