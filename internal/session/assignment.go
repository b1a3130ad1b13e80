package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// AssignmentChange says that a consumer has gained or lost a partition of an ordered subscription.
type AssignmentChange struct {
	Partition model.Partition
	Gained    bool
}

// AssignmentChanges returns the changes since the last call. A partition is gained before the first of its messages
// can start, and lost when none runs or can start any more. It needs ConsumerConfig.Handover.
func (c *Consumer) AssignmentChanges() []AssignmentChange {
	out := c.handlers.changes
	c.handlers.changes = nil
	return out
}

// assign acts on the assignment in a heartbeat's response.
func (c *Consumer) assign(now model.Mono, a *call.Assignment) {
	c.handlers.noteAssignment(a)
	c.returner.isAllowed = a.AcceptsUnstarted
	if c.cfg.Shared {
		c.shared.assign(a, &c.heartbeat.last)
	} else {
		c.ordered.assign(now, a, &c.heartbeat.last)
	}
}

func (m *sharedMessages) assign(a *call.Assignment, beat *sentHeartbeat) {
	for _, p := range a.Partitions {
		m.handlers.raiseFence(p.Partition, p.Fence)
	}
	if len(a.Partitions) > 0 && m.cfg.KeyOrdered {
		m.handlers.needsHeartbeat = true // after a seek, the coordinator waits for the report
	}
	if len(a.Partitions)+len(a.Expired) == 0 {
		return
	}
	// A message may have been delivered again since the heartbeat named it.
	named := make(map[place]uint64, len(beat.offsets))
	for i, o := range beat.offsets {
		named[place{o.Partition, o.Offset}] = beat.deliveries[i]
	}
	expired := make(map[place]uint64, len(a.Expired))
	for _, o := range a.Expired {
		at := place{o.Partition, o.Offset}
		expired[at] = named[at]
	}
	m.disclaim(func(at place, h *holding) bool {
		return expired[at] == h.delivery || h.generation < m.handlers.of(at.partition).fence
	})
}

func (m *orderedMessages) assign(now model.Mono, a *call.Assignment, beat *sentHeartbeat) {
	isOwned := make(map[model.Partition]bool, len(a.Partitions))
	for _, p := range a.Partitions {
		isOwned[p.Partition] = true
		t, o := m.track(p.Partition), m.handlers.of(p.Partition)
		if wasSeeked := o.owned && p.Fence > beat.report.Generation; wasSeeked {
			m.handlers.needsHeartbeat = true // a handover would wait for the report
		}
		m.fencePartition(t, p.Fence)
		o.owned = true
		m.setHandover(now, p, beat)
	}
	for _, expired := range a.Expired {
		// The lease of the redelivery can be extended only if a heartbeat does not name a message beyond it.
		t := m.track(expired.Partition)
		if slices.ContainsFunc(t.handed, func(h handed) bool { return h.offset == expired.Offset }) {
			m.dropHeld(t)
		}
	}
	for _, t := range m.order {
		if isOwned[t.partition] {
			continue
		}
		m.fencePartition(t, a.Generation+1)
		if wasRegained := t.generation > a.Generation; !wasRegained {
			m.handlers.lose(t.partition, a.Generation+1)
		}
	}
}

// fencePartition drops what was delivered below a partition's fence, and marks its handlers as stale.
func (m *orderedMessages) fencePartition(t *track, fence model.Generation) {
	m.handlers.raiseFence(t.partition, fence)
	m.fenceTrack(t, fence)
}

func (m *orderedMessages) setHandover(now model.Mono, p call.AssignedPartition, beat *sentHeartbeat) {
	o := m.handlers.of(p.Partition)
	wasMoving := o.handover != 0
	if p.Handover != o.handover {
		o.handover, o.movesAt, o.released = p.Handover, 0, false
	}
	switch {
	case o.handover != 0:
		o.movesAt = max(o.movesAt, beat.at.Add(p.TimeLeft))
		o.released = slices.Contains(beat.report.Released, o.handover)
		if !wasMoving {
			m.handlers.moving = append(m.handlers.moving, o)
		}
		m.acks.flush(now)
	case wasMoving: // the partition stays after all, and its skipped messages count as delivered
		m.handlers.endHandover(o)
		m.sequence.restart = true
	}
	m.handlers.announce(o)
}

// loseAll gives up every partition at the end of a session.
func (m *orderedMessages) loseAll() {
	below := m.newest() + 1
	for _, t := range m.order {
		m.handlers.lose(t.partition, below)
	}
}

// isReleasable reports whether the consumer has finished with a moving partition.
func (m *orderedMessages) isReleasable(p model.Partition) bool {
	t := m.tracks[p]
	return len(m.handlers.of(p).running) == 0 && !t.ackable && t.deaf == 0
}

// hasRelease reports whether a heartbeat would let a partition move.
func (m *orderedMessages) hasRelease() bool {
	for _, o := range m.handlers.moving {
		if !o.released && m.isReleasable(o.partition) {
			return true
		}
	}
	return false
}

// releases lists the handovers that can complete.
func (m *orderedMessages) releases() (ids []call.HandoverID) {
	for _, o := range m.handlers.moving {
		if m.isReleasable(o.partition) {
			ids = append(ids, o.handover)
		}
	}
	return ids
}

// busyPartitions lists those that could not be released.
func (m *orderedMessages) busyPartitions() (busy []model.Partition) {
	for _, t := range m.order {
		if !m.isReleasable(t.partition) {
			busy = append(busy, t.partition)
		}
	}
	return busy
}
