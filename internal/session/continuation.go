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

// pullSequence is the place of the current pull among the others. The puller advances it, and orderedMessages asks for
// a restart.
type pullSequence struct {
	next    uint64 // the PullSequence of the pull under way or next, from 1
	restart bool   // the next pull is 1 again: from the cursors

	// Unlike sequences, the numbers of pulls never repeat.
	last    uint64
	current uint64 // overlap holds those after it
	dropped uint64 // last, when the consumer last dropped all its messages
}

// receive takes in the messages of a response that continue their partitions.
func (m *orderedMessages) receive(r *decodedPull) {
	for i := range r.Ranges {
		if p := r.Ranges[i].Partition; m.findTrack(p) == nil {
			// The last assignment did not have this partition, so only a later generation can have brought it.
			m.track(p).fence = m.handlers.generation + 1
		}
	}
	for _, k := range r.Continuations {
		t := m.track(k.Partition)
		m.fenceTrack(t, k.Fence)
		isOutdated := r.Generation < t.fence || m.sequence.current <= m.sequence.dropped
		followsNacks := t.deaf == 0 && (t.nack == 0 || t.nack == k.Nack)
		switch {
		case isOutdated || !followsNacks:
		case k.After > t.received:
			m.sequence.restart = true // also without messages: the missing ones would wait for their leases to expire
		default:
			t.continuedBy = m.sequence.current
		}
	}
	for i := range r.Ranges {
		t := m.track(r.Ranges[i].Partition)
		if t.continuedBy != m.sequence.current {
			m.sequence.restart = true
			continue
		}
		m.accept(t, r.Generation, &r.Ranges[i], r.ranges[i])
	}
}

// accept buffers the messages of a range that are not repetitions.
func (m *orderedMessages) accept(t *track, generation model.Generation, r *call.PulledRange, ds []Delivery) {
	t.generation = generation
	if r.To != 0 && r.To <= t.received {
		return
	}
	firstNew, _ := slices.BinarySearchFunc(ds, t.received, func(d Delivery, o model.Offset) int {
		return cmp.Compare(d.Offset, o)
	})
	ds = ds[firstNew:]
	if m.cfg.Handover {
		m.handlers.gain(t.partition)
	}
	t.isolated = len(ds) == 1 && (t.isolated || r.Attempt > 1)
	t.handed = slices.Grow(t.handed, len(ds))
	for i := range ds {
		d := &ds[i]
		d.pull = pullTag(m.sequence.current)
		m.buffer.hold(d)
		t.received = d.Offset + 1
		t.handed = append(t.handed, handed{offset: d.Offset, pull: d.pull})
	}
	t.received = max(t.received, r.To)
	m.buffer.queue.push(ds)
}

// forgetNacks precedes a pull that begins at the cursors. Its response will follow all nacks that have been
// answered, even those that had no effect.
func (m *orderedMessages) forgetNacks() {
	for _, t := range m.order {
		if t.deaf == 0 {
			t.nack = 0
		}
	}
}

// dropFrom forgets a partition's messages from an offset on. Those that are taken count as held until they are
// processed, but ack nothing.
func (m *orderedMessages) dropFrom(t *track, offset model.Offset) {
	m.buffer.recalls++
	t.handed = slices.DeleteFunc(t.handed, func(h handed) bool { return h.offset >= offset })
	m.buffer.drop(func(d *Delivery) bool { return d.Partition == t.partition && d.Offset >= offset })
	t.received = offset
	m.pruneWatches()
}

// dropHeld forgets a partition's messages that are not ready for an ack, and asks for them again. The others remain
// received: if they were handled again, their ack could end the repetition halfway, and leave keys at old values.
func (m *orderedMessages) dropHeld(t *track) {
	if len(t.handed) > 0 {
		m.dropFrom(t, t.handed[0].offset)
	}
	m.sequence.restart = true
}

// dropAll is dropHeld for every partition. The pulls under way continue nothing.
func (m *orderedMessages) dropAll() {
	for _, t := range m.order {
		m.dropHeld(t)
	}
	m.sequence.dropped = m.sequence.last
}

// dropRefused forgets the partitions of a heartbeat that was refused for all of them. They have moved,
// or their messages come again.
func (m *orderedMessages) dropRefused(named []call.PartitionOffset) {
	for _, at := range named {
		m.dropHeld(m.tracks[at.Partition])
	}
}

// fenceTrack forgets all that a partition has delivered, if that was before a seek or a change of owner.
func (m *orderedMessages) fenceTrack(t *track, fence model.Generation) {
	if fence <= t.fence {
		return
	}
	t.fence = fence
	m.resetTrack(t)
}

// resetTrack forgets all that a partition has delivered, and what is to be acked of it.
func (m *orderedMessages) resetTrack(t *track) {
	if len(t.handed) > 0 {
		m.buffer.recalls++
		m.buffer.drop(func(d *Delivery) bool { return d.Partition == t.partition })
	}
	t.handed, t.received = nil, 0
	if t.ackable {
		t.ackable = false
		m.cancelEmptyAck()
	}
}
