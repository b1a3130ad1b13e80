package admission

import (
	"context"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// tailPartitionBytes is the memory of a Tail stream for each partition: its state, and its part of a poll.
const tailPartitionBytes = 512

// tailRewindBytes is the memory for each of the last messages that a Tail stream searches for.
const tailRewindBytes = 64

// TailCharge is the part of the stream budget that a Tail stream holds, over any protocol. Its messages count toward
// the response budget instead.
type TailCharge struct {
	control *Control
	hold    *Hold
}

// OpenTail counts a Tail stream of ctx's client until Close.
func (c *Control) OpenTail(ctx context.Context) TailCharge {
	c.tails.Add(1)
	return TailCharge{control: c, hold: c.Streams.Hold(engine.ClientOf(ctx))}
}

// OpenTails returns the number of Tail streams.
func (c *Control) OpenTails() int64 { return c.tails.Load() }

// Grow sets the charge to that of a stream with so many partitions, which searches for so many last
// messages. After an error the stream must end.
func (t TailCharge) Grow(partitions, last int) *model.Error {
	needed := StreamBytes + partitions*tailPartitionBytes + last*tailRewindBytes
	t.hold.Trim(needed)
	if t.hold.Take(needed - t.hold.Bytes()) {
		return nil
	}
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, connlimit.Grace,
		"this node has no memory for another stream, or this client has its share; "+
			"use fewer, or raise the node's memory limit")
}

// Close ends the charge.
func (t TailCharge) Close() {
	t.hold.Release()
	t.control.tails.Add(-1)
}
