package contract

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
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
}
