package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A range of offsets is lost if every replica and the object store have said that they have no intact copy of it. A
// fetch then ends with DATA_LOSS, and the error's End is the first offset that any of them may have.
//
// A replica that copies a partition passes over a lost range, and is then in the same state as one that misses a
// segment file. No state records the loss. All replicas keep trying to repair the range, so a file that is put back
// on one of them heals the others.

// maxLossWarnings bounds the ranges that a partition's status lists.
const maxLossWarnings = 3

// noCopyBelow returns the error of a source that has no intact batch from an offset up to end.
func noCopyBelow(end model.Offset, format string, args ...any) *model.Error {
	err := model.Errorf(model.DataLoss, format, args...)
	err.End = end
	return err
}

// lostEnd returns the end of the offsets that the damage has destroyed, or 0 if their file may be intact.
func (d *SegmentDamage) lostEnd() model.Offset {
	if d.Denied {
		return 0
	}
	return d.End
}

// isWrittenOff reports whether the cluster no longer waits for another replica: its node has a new data directory,
// or is down and was drained by an operator. A node that has only failed can return with the last good copy.
func (s *Shard) isWrittenOff(r model.Replica) bool {
	catalog := s.Catalog()
	if catalog == nil || s.peers.replicaIsUp(r) {
		return false
	}
	return slices.ContainsFunc(catalog.Nodes(), func(n *model.Node) bool {
		wasReplaced := r.Disk != 0 && n.Disk != r.Disk
		return n.ID == r.Node && (wasReplaced || n.Draining || n.Leaving)
	})
}

// lacksUntil returns an offset up to which a replica has no batch from the given one on, or 0 if it may have one.
// Only a replica that needs a snapshot can tell: any other may be about to get the batch as a raft entry.
func (m *member) lacksUntil(offset model.Offset) model.Offset {
	p, _ := m.partition()
	if m.copying == nil || offset < max(p.Next(), m.storedTo, m.copying.at) {
		return 0
	}
	end := m.copying.end
	for _, e := range m.r.Unapplied() {
		if v, err := batch.ParseHeader(e.Data); err == nil && v.Next() > offset {
			end = min(end, v.Base())
		}
	}
	if end <= offset {
		return 0
	}
	return end
}

// passLostRange continues a copy after the range that its last request has found lost, and reports whether it could.
func (cp *copier) passLostRange(m *member, err *model.Error) bool {
	c := m.copying
	// A reason means that the offsets were evicted meanwhile. The next snapshot starts after them.
	isLost := err.Code == model.DataLoss && err.Reason == "" && err.End > c.at
	if !isLost {
		return false
	}
	c.at = min(err.End, c.end)
	c.written = 0
	m.storedTo = c.at
	cp.emit(SegmentMissing{Group: m.id, To: c.at})
	return true
}

// isLost reports whether no replica is better off than this one, in the whole range.
func (r *damagedRange) isLost() bool { return r.lostEnd >= r.end }

// measureLoss follows a fetch of a range's first batch that has failed. Other replicas can have the later batches, so
// it finds out how far the loss reaches, and then ends the attempt.
func (sr *segmentReader) measureLoss(r *damagedRange, failure *model.Error) {
	if failure.End > r.from {
		r.lostEnd = max(r.lostEnd, failure.End)
	}
	if failure.End <= r.from || r.isLost() {
		sr.failRepair(r, failure)
		return
	}
	sr.fetch(r.member, r.lostEnd, r.end, 1, func(_ []byte, _ string, err *model.Error) {
		switch {
		case r.stage != repairFetching:
		case err != nil && err.End > r.lostEnd:
			sr.measureLoss(r, err)
		default:
			sr.failRepair(r, failure)
		}
	})
}

// damageWarnings describes the unrepaired ranges of a replica for the partition's status.
func (sr *segmentReader) damageWarnings(m *member) (warnings []string) {
	if len(m.damage.ranges) == 0 {
		return nil
	}
	ranges := slices.DeleteFunc(slices.Clone(m.damage.ranges), func(r *damagedRange) bool { return !r.unrepaired })
	slices.SortFunc(ranges, func(a, b *damagedRange) int { return cmp.Compare(a.from, b.from) })
	for _, r := range ranges[:min(len(ranges), maxLossWarnings)] {
		if r.lostEnd > r.from {
			warnings = append(warnings, fmt.Sprintf("%soffsets %d to %d are corrupt or missing, and have no intact copy",
				call.DataLossPrefix, r.from, min(r.lostEnd, r.end)-1))
		}
		if r.problem != "" {
			warnings = append(warnings, fmt.Sprintf("offsets %d to %d are unreadable on node %s: %s",
				r.from, r.end-1, sr.cfg.Self, r.problem))
		}
	}
	if omitted := len(ranges) - maxLossWarnings; omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("further unreadable ranges, which the leader's log names: %d", omitted))
	}
	return warnings
}

// UnrepairedGroups returns the partitions whose replicas here have ranges that could not be repaired.
func (s *Shard) UnrepairedGroups() map[model.GroupID]bool {
	groups := map[model.GroupID]bool{}
	for _, r := range s.reader.ranges {
		if r.unrepaired {
			groups[r.member.id] = true
		}
	}
	return groups
}
