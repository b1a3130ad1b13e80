package session

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// In ordered mode, a response can be stale: it may predate a seek or a nack, repeat messages after a failover, or
// follow one that never arrived. Acks are cumulative, so accepting it could ack messages that no handler has seen.
//
// The coordinator therefore says what each response continues. The consumer accepts a partition's messages if they
// continue what it has, and otherwise pulls again from the cursors:
//
//	received  response                      result
//	5         fence 2, after 5, offsets 5-9  5-9 are new
//	5         fence 2, after 0, offsets 3-7  5-7 are new
//	5         fence 2, after 8, offsets 8-9  a gap: restart
//	5         fence 4, after 0, offsets 0-2  a seek: what is held goes, and 0-2 are new
//
// A node of release 0.7.0 omits the continuations while its catalog lags. Its messages then continue nothing.
//
// web/client/src/continuation.ts has the same rule. Both are tested with testdata/deliveries.txt.

// receiveOrdered takes in the messages of a response that continue their partitions.
func (c *Consumer) receiveOrdered(r *decodedPull) {
	for i := range r.Ranges {
		if p := r.Ranges[i].Partition; c.findTrack(p) == nil {
			// The last assignment did not have this partition, so only a later generation can have brought it.
			c.track(p).fence = c.handlers.generation + 1
		}
	}
	for _, k := range r.Continuations {
		t := c.track(k.Partition)
		c.fenceTrack(t, k.Fence)
		isOutdated := r.Generation < t.fence || c.pulling <= c.droppedAtPull
		followsNacks := t.deaf == 0 && (t.nack == 0 || t.nack == k.Nack)
		switch {
		case isOutdated || !followsNacks:
		case k.After > t.received:
			c.restart = true // also without messages: the missing ones would wait for their leases to expire
		default:
			t.continuedBy = c.pulling
		}
	}
	for i := range r.Ranges {
		t := c.track(r.Ranges[i].Partition)
		if t.continuedBy != c.pulling {
			c.restart = true
			continue
		}
		c.accept(t, r.Generation, &r.Ranges[i], r.ranges[i])
	}
}

// accept buffers the messages of a range that are not repetitions.
func (c *Consumer) accept(t *track, generation model.Generation, r *call.PulledRange, ds []Delivery) {
	t.generation = generation
	if r.To != 0 && r.To <= t.received {
		return
	}
	firstNew, _ := slices.BinarySearchFunc(ds, t.received, func(d Delivery, o model.Offset) int {
		return cmp.Compare(d.Offset, o)
	})
	ds = ds[firstNew:]
	if c.cfg.Handover {
		c.gain(t.partition)
	}
	t.isolated = len(ds) == 1 && (t.isolated || r.Attempt > 1)
	t.handed = slices.Grow(t.handed, len(ds))
	for i := range ds {
		d := &ds[i]
		d.pull = pullTag(c.pulling)
		c.hold(d)
		t.received = d.Offset + 1
		t.handed = append(t.handed, handed{offset: d.Offset, pull: d.pull})
	}
	t.received = max(t.received, r.To)
	c.buffer.push(ds)
}

// restartPulls makes the next pull begin at the cursors.
func (c *Consumer) restartPulls() {
	c.restart, c.sequence, c.overlap.size = false, 1, 0
	for _, t := range c.order {
		if t.deaf == 0 { // the response will follow all nacks, even those that had no effect
			t.nack = 0
		}
	}
}

// dropFrom forgets a partition's messages from an offset on. Those that are taken count as held until they are
// processed, but ack nothing.
func (c *Consumer) dropFrom(t *track, offset model.Offset) {
	c.recalls++
	t.handed = slices.DeleteFunc(t.handed, func(h handed) bool { return h.offset >= offset })
	c.dropFromBuffer(func(d *Delivery) bool { return d.Partition == t.partition && d.Offset >= offset })
	t.received = offset
	c.pruneWatches()
}

// dropHeld forgets a partition's messages that are not ready for an ack, and asks for them again. The others remain
// received: if they were handled again, their ack could end the repetition halfway, and leave keys at old values.
func (c *Consumer) dropHeld(t *track) {
	if len(t.handed) > 0 {
		c.dropFrom(t, t.handed[0].offset)
	}
	c.restart = true
}

// fenceTrack forgets all that a partition has delivered, if that was before a seek or a change of owner.
func (c *Consumer) fenceTrack(t *track, fence model.Generation) {
	if fence <= t.fence {
		return
	}
	t.fence = fence
	c.resetTrack(t)
}

// resetTrack forgets all that a partition has delivered, and what is to be acked of it.
func (c *Consumer) resetTrack(t *track) {
	if len(t.handed) > 0 {
		c.recalls++
		c.dropFromBuffer(func(d *Delivery) bool { return d.Partition == t.partition })
	}
	t.handed, t.received = nil, 0
	if t.ackable {
		t.ackable = false
		c.cancelEmptyAck()
	}
}
