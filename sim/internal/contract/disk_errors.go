package contract

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// diskErrors fails one write or fsync after another on a single node, where no replica can hide
// a loss. The node must stop after a failed fsync, and keep all acknowledged messages.
func diskErrors(c *cluster) {
	c.options.Nodes, c.options.Harm.MixedSettings = 1, 0
	c.options.Timing.CheckpointAfter = 200 * time.Millisecond
	c.options.Limits.SegmentBytes, c.options.Limits.StraightBytes = 2<<10, 500
	c.create()
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t", Settings: model.TopicSettings{Replicas: 1}})
	n, acked, failures := c.Nodes[0], map[model.Offset][]byte{}, map[string]int{}
	for range 24 {
		n.Crash(c.DrawUnsynced(c.rand))
		failed := c.failOneOperation(n, failures)
		n.Start()
		for i := 0; i < 12 && n.Up && *failed == ""; i++ {
			m := c.messages(1)[0]
			m.Payload = append(m.Payload, make([]byte, random.Pick(c.rand, 0, 600))...)
			if r := c.await(c.send(n, publishTo(0, m))); r.err == nil {
				offset := r.result.(*call.PublishResult).Results[0].Offset
				c.require(acked[offset] == nil, "offset %d was acknowledged twice", offset)
				acked[offset] = m.Payload
			}
			c.wait(c.rand.Between(0, 100*time.Millisecond))
		}
		n.Disk.Heal()
		c.wait(100 * time.Millisecond)
		c.require(!n.Up || !strings.HasPrefix(*failed, "sync"), "the node continues after a failed %s", *failed)
	}
	c.restart(n)
	stored := c.read("t")
	for _, o := range slices.Sorted(maps.Keys(acked)) {
		c.require(int(o) < len(stored) && bytes.Equal(stored[o].Payload, acked[o]), "offset %d was lost", o)
	}
	c.must(publishTo(0, make([]batch.Message, 200)...))
	c.publish(1)
	c.wait(time.Second)
	c.corruptFiles(n)
	c.checkIdle()
	c.stalledLeader()
}

// stalledLeader stops the disk of a partition's leader. Its heartbeats need no disk, so it must give up the
// leadership by itself.
func (c *cluster) stalledLeader() {
	c.options.Nodes = 3
	c.start(1)
	published := c.publish(1)
	leader, group := c.leaderOf("t")
	leader.Stalled = true
	c.avoid = leader
	pending := c.messages(1)
	c.send(c.anyNode(), publishTo(0, pending...))
	c.eventually("a node with a working disk leads", func() bool {
		n := c.LeaderOf(group)
		return n != nil && n != leader
	})
	last := c.publish(1)
	leader.Unstall()
	stored := c.read("t") // the pending message may be anywhere after the first, or missing
	stored = slices.DeleteFunc(stored, func(m batch.Message) bool { return bytes.Equal(m.Payload, pending[0].Payload) })
	c.equal("messages", stored, slices.Concat(published, last))
}

// failOneOperation makes a later operation fail, and then stores its kind in the result. It
// prefers the kinds that have failed least; otherwise nearly all failures would hit the journal.
func (c *cluster) failOneOperation(n *world.Node, failures map[string]int) *string {
	failed := new(string)
	ops := map[string]simdisk.Op{"write": simdisk.OpWrite, "sync": simdisk.OpSync, "syncdir": simdisk.OpSync}
	n.Disk.Interrupt(func(op, name string) bool {
		kind := op + " " + fileKind(name)
		if *failed == "" && ops[op] != 0 && c.rand.IntN(3<<(3*failures[kind])) == 0 {
			*failed = kind
			failures[kind]++
			n.Disk.Fail(ops[op], name, 1)
		}
		return false
	})
	return failed
}

// fileKind removes the numbers from a file's name.
func fileKind(name string) string {
	name, _, _ = strings.Cut(name, "-") // a journal file ends with a random ID
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return '0' <= r && r <= '9' }), "")
}

// corruptFiles flips a bit in a copy of each kind of file. The offline check must name the file.
// The journal is left out, because damage at its end looks like an interrupted write.
func (c *cluster) corruptFiles(n *world.Node) {
	files, tried := n.Disk.Files(), map[string]int{}
	for _, i := range c.rand.Perm(len(files)) {
		f := files[i]
		if tried[fileKind(f.Name)]++; tried[fileKind(f.Name)] > 2 || f.Size == 0 || strings.HasPrefix(f.Name, "journal") {
			continue
		}
		copied, bit := n.Disk.Clone(), c.rand.Int64N(8*f.Size)
		c.require(copied.FlipBit(f.Name, bit) == nil, "cannot damage %s", f.Name)
		report, err := node.Verify(copied.FS(), c.NewEngine(copied.FS()))
		isNamed := err == nil && slices.ContainsFunc(report.Findings, func(x node.Finding) bool { return x.File == f.Name })
		c.require(isNamed, "verifying after a flip of bit %d of %s: %+v, %v", bit, f.Name, report, err)
	}
}
