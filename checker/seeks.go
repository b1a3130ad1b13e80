package checker

import (
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
)

// snapshotKey names what a subscription's cursors were kept under.
type snapshotKey struct{ subscription, name string }

// judgeBirths: a subscription that is to start at the end or at a moment starts there, as
// if the first call of its creation were a seek.
func (j *judge) judgeBirths() {
	for i := range j.h.Ops {
		c := j.h.Ops[i].Create
		if c == nil || c.Start != TargetLatest && c.Start != TargetTime || !j.h.Ops[i].done() {
			continue
		}
		seek := Op{Call: j.sub(c.Subscription).asked, Return: j.h.Ops[i].Return,
			Seek: &Seek{To: c.Start, Time: c.Time}}
		for _, at := range c.Cursors {
			if p := j.part(topicOf(c.Subscription), at.Partition); p.final != nil {
				j.judgeSeek(int32(i), &seek, p, at, nil)
			}
		}
	}
}

// judgeSeeks: a seek puts each cursor where its target says.
func (j *judge) judgeSeeks() {
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		if op.Seek == nil || !op.done() {
			continue
		}
		asked := map[model.Partition]model.Offset{}
		for _, c := range op.Seek.Offsets {
			asked[c.Partition] = c.Offset
		}
		j.judgeMoved(int32(i), op.Seek)
		for _, c := range op.Seek.Cursors {
			p := j.part(topicOf(op.Seek.Subscription), c.Partition)
			if p.final == nil {
				continue
			}
			j.judgeSeek(int32(i), op, p, c, asked)
		}
	}
}

// judgeMoved: a seek moves every partition that it is to move.
func (j *judge) judgeMoved(i int32, s *Seek) {
	_, t := j.topic(topicOf(s.Subscription))
	due := slices.Clone(s.Partitions)
	for _, c := range s.Offsets {
		due = append(due, c.Partition)
	}
	for n := uint32(0); len(s.Partitions)+len(s.Offsets) == 0 && n < t.made; n++ {
		due = append(due, model.Partition(n))
	}
	for _, number := range due {
		if !slices.ContainsFunc(s.Cursors, func(c Cursor) bool { return c.Partition == number }) {
			j.fail(SeekWrong, []int32{i}, "%s: a seek to %s did not move partition %d", s.Subscription, s.To, number)
		}
	}
}

func (j *judge) judgeSeek(i int32, op *Op, p *part, c Cursor, asked map[model.Partition]model.Offset) {
	j.checked(SeekWrong)
	ops := []int32{i}
	start := p.final.LogStart
	switch op.Seek.To {
	case TargetEarliest:
		if c.Offset > start {
			j.fail(SeekWrong, ops, "%s: a seek to earliest went to %d, above the final log start %d", p.name, c.Offset, start)
		}
	case TargetLatest:
		if shown := p.shownBefore(op.Call); c.Offset < shown {
			j.fail(SeekWrong, ops, "%s: a seek to latest went to %d, below %d shown before", p.name, c.Offset, shown)
		}
		if s := j.publishedAfter(p, c.Offset, op.Return); s != nil {
			j.fail(SeekWrong, []int32{i, s.op}, "%s: a seek to latest went to %d, past offset %d, which was published later",
				p.name, c.Offset, s.offset)
		}
	case TargetOffsets:
		if want, there := asked[c.Partition]; there && c.Offset != want && want >= start {
			j.fail(SeekWrong, ops, "%s: a seek to offset %d went to %d", p.name, want, c.Offset)
		}
	case TargetSnapshot:
		// Of partitions that were not there yet, the start.
		at, told := j.snapshots[snapshotKey{op.Seek.Subscription, op.Seek.Snapshot}]
		if want := at[c.Partition]; told && c.Offset != want {
			j.fail(SeekWrong, ops, "%s: a seek to snapshot %q went to %d, the cursor was %d when it was taken",
				p.name, op.Seek.Snapshot, c.Offset, want)
		}
	case TargetTime:
		j.judgeSeekTime(i, op, p, c.Offset)
	}
	if c.Offset > p.final.HighWatermark {
		j.fail(SeekWrong, ops, "%s: a seek went to %d, above the final high watermark %d",
			p.name, c.Offset, p.final.HighWatermark)
	}
}

// publishedAfter returns the last known message below an offset if its first publish was called after a moment.
func (j *judge) publishedAfter(p *part, below model.Offset, t Moment) *slot {
	n := sort.Search(len(p.list), func(k int) bool { return p.list[k].offset >= below })
	if n == 0 || j.firstCall(p, int32(n-1)) <= t {
		return nil
	}
	return &p.list[n-1]
}

// judgeSeekTime: the cursor goes to the first message appended at or after the
// moment, or to the end as it was then. Going above that message is wrong
// always; going below it, if what stands there was there before the seek.
func (j *judge) judgeSeekTime(i int32, op *Op, p *part, cursor model.Offset) {
	at := sort.Search(len(p.times), func(k int) bool { return p.times[k] >= op.Seek.Time })
	for at < len(p.list) && p.compactedAway(p.list[at].offset) {
		at++
	}
	if at < len(p.list) {
		right := &p.list[at]
		if cursor > right.offset && right.offset >= p.final.LogStart {
			j.fail(SeekWrong, []int32{i}, "%s: a seek to time %d went to offset %d, past offset %d of time %d",
				p.name, op.Seek.Time, cursor, right.offset, right.appended)
			return
		}
		if cursor == right.offset {
			return
		}
	}
	s := p.at(cursor)
	if s != nil && s.appended != 0 && s.appended < op.Seek.Time && s.known < op.Call && cursor >= p.final.LogStart {
		j.fail(SeekWrong, []int32{i, s.op}, "%s: a seek to time %d went to offset %d of time %d",
			p.name, op.Seek.Time, cursor, s.appended)
	}
}
