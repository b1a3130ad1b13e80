package refmodel

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// observeAcked takes a response that is only possible if a message is acked.
func (s *step) observeAcked(d *sub, p, offset int) {
	m := &d.partitions[p].messages[offset]
	expect(m.acked || m.maybeAcked, "%s passed offset %d of partition %d, which is not acked", d.ref, offset, p)
	if !m.acked && m.letter.certain {
		key := s.letterKey(d, p, offset)
		s.letters[key] = letterCount{s.letters[key].least + 1, s.letters[key].most}
	}
	m.acked = true
}

// observeCursor requires that the cursor is at the first message that is not acked.
func (s *step) observeCursor(d *sub, p int, cursor model.Offset) {
	messages := d.partitions[p].messages
	expect(int(cursor) <= len(messages), "the cursor %d of partition %d is beyond the end", cursor, p)
	if d.unknown {
		return
	}
	for offset := range int(cursor) {
		s.observeAcked(d, p, offset)
	}
	expect(int(cursor) == len(messages) || !messages[cursor].acked,
		"the cursor %d of partition %d is at an acked message", cursor, p)
}

// reset moves the cursor and forgets all deliveries and attempts.
func (p *partition) reset(length int, cursor model.Offset, fence model.Generation) {
	*p = partition{messages: make([]message, length), fence: fence, owner: p.owner, returned: p.returned,
		inexact: p.inexact, nacked: p.nacked}
	for offset := range cursor {
		p.messages[offset].acked = true
	}
}

func (s *step) seek(q *call.Seek) {
	partitions := q.Partitions
	if q.To.Kind == model.StartOffsets {
		partitions = nil
		for _, o := range q.Offsets {
			partitions = append(partitions, o.Partition)
		}
		s.refuseIf(len(partitions) == 0, model.InvalidArgument)
	}
	s.refuseIf(len(slices.Compact(slices.Sorted(slices.Values(partitions)))) < len(partitions), model.InvalidArgument)
	d := s.needSub(q.Subscription, partitions...)
	if s.refusedEarly() {
		return
	}
	targets := s.seekTargets(d, q, partitions)
	if s.refused() {
		return
	}
	d.generation++
	d.contend()
	d.reassigned = s.now.To
	if d.inherited != 0 { // the ack deadline at the seek counts, whatever it was at the failover or becomes later
		d.unreported = max(d.unreported, d.inherited+d.settings.AckDeadline)
	}
	got := s.Result.(*call.SeekResult)
	expectEqual("generation", got.Generation, d.generation)
	cursors := map[model.Partition]model.Offset{}
	for _, c := range got.Cursors {
		cursors[c.Partition] = c.Offset
	}
	expectEqual("cursors", cursors, targets)
	for p := range d.partitions {
		part := &d.partitions[p]
		part.inexact = part.inexact || d.unknown
		if offset, ok := targets[model.Partition(p)]; ok {
			part.reset(len(part.messages), offset, d.generation)
		}
	}
	d.unknown = d.unknown && len(targets) < len(d.partitions)
}

func (s *step) seekTargets(d *sub, q *call.Seek, only []model.Partition) map[model.Partition]model.Offset {
	targets := map[model.Partition]model.Offset{}
	saved, exists := d.snapshots[q.Snapshot]
	s.refuseIf(q.To.Kind == model.StartSnapshot && !exists, model.NotFound)
	for i := range d.partitions {
		p, l := model.Partition(i), &s.topicOf(d).logs[i]
		switch at := slices.Index(only, p); {
		case at < 0 && len(only) > 0:
		case q.To.Kind == model.StartOffsets:
			targets[p] = q.Offsets[at].Offset
			s.refuseIf(int(targets[p]) > len(l.messages), model.ReasonOffsetTooNew)
		case q.To.Kind != model.StartSnapshot:
			targets[p] = s.locate(l, q.To)
		case i < len(saved):
			targets[p] = saved[i]
		default:
			targets[p] = 0
		}
	}
	return targets
}

func (s *step) snapshot(q *call.Snapshot) {
	d := s.needSub(q.Subscription)
	if s.refusedEarly() {
		return
	}
	_, exists := d.snapshots[q.Name]
	s.refuseIf(q.Forget && !exists, model.NotFound)
	if s.refuseIf(!q.Forget && exists, model.AlreadyExists); s.refused() {
		return
	}
	snapshots := map[string][]model.Offset{}
	maps.Copy(snapshots, d.snapshots)
	d.snapshots = snapshots
	if delete(snapshots, q.Name); q.Forget {
		return
	}
	got := s.Result.(*call.SnapshotsResult).Snapshots[0].Cursors
	expectEqual("partitions", len(got), len(d.partitions))
	for p, c := range got {
		s.observeCursor(d, p, c.Offset)
		snapshots[q.Name] = append(snapshots[q.Name], c.Offset)
	}
}
