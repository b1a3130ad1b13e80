package contract

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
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
