package contract

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/node"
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

// corruptJournal damages a synced record while a node is down. The node must refuse to start.
// Then the operator rebuilds it.
func (c *cluster) corruptJournal() {
	c.options.Timing.CheckpointAfter = time.Minute
	c.start(1)
	published := slices.Concat(c.publish(1), c.publish(1), c.publish(1))
	n := c.anyNode()
	n.Crash(c.DrawUnsynced(c.rand))
	// A draw can miss: it may select a file without synced records, or write zeros over zeros.
	c.eventually("the journal is damaged", func() bool { return faults.Corrupt(n, c.rand, "journal/") })
	n.Start()
	c.require(!n.Up, "%s started with a corrupt journal", n.ID)
	n.Wipe()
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
