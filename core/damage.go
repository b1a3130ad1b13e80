package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A range that a read, the scrub or the start finds unreadable is repaired in the background:
//
//	waiting -> examining -> verifying -> repaired
//	               |          |   ^
//	               +----> fetching -> writing
//
// The host examines the file, because it may have been put back, or may have a gap that begins earlier.
// A write that leaves a gap leads to the next fetch. Any failure leads back to waiting, for longer each
// time. A range ends when it reads back intact or when retention removes it.

const (
	maxRepairs        = 3    // writes at one offset before the disk is blamed
	maxRunningRepairs = 4    // of a node, and at most one of a partition
	maxDamagedRanges  = 4096 // of a node; a later read or scrub finds the others again

	firstRepairDelay = 200 * time.Millisecond
	maxRepairDelay   = 5 * time.Second
	// repairPatience is how long a repair may fail for reasons that can pass, such as replicas that are
	// down, before it counts as unrepaired.
	repairPatience = time.Minute
)

type repairStage uint8

const (
	repairWaiting repairStage = iota
	repairExamining
	repairVerifying
	repairFetching
	repairWriting
	repairEnded
)

// damagedRange is the offsets [from, end) of one segment file that are not known to be readable.
type damagedRange struct {
	member    *member
	file      string
	first     model.Offset // from, when it was found
	from, end model.Offset
	stage     repairStage
	isGap     bool   // its repair needs disk space
	writes    int    // at from, in this attempt
	source    string // of the last write; "": there was none

	foundAt, retryAt model.Mono
	delay            time.Duration // before the next attempt, if this one fails
	unrepaired       bool          // it was counted and logged as such
	lostEnd          model.Offset  // no copy of [from, lostEnd) was found; see lost_ranges.go
	problem          string        // of the last attempt, unless that found the first batch lost
}

// damageCount is since the start.
type damageCount struct {
	found, repaired, unrepaired uint64
}

// noteDamage returns the range that covers a damage, and starts its repair if it is new.
// It returns nil if the offsets have expired or too many ranges are known.
func (sr *segmentReader) noteDamage(m *member, d *SegmentDamage) *damagedRange {
	from, end := max(d.Offset, m.localStart()), d.end()
	if m.gone || from >= end {
		return nil
	}
	for _, r := range m.damage.ranges {
		if from < r.end && r.from < end {
			r.end = max(r.end, end)
			return r
		}
	}
	if len(sr.ranges) >= maxDamagedRanges {
		return nil
	}
	r := &damagedRange{member: m, file: d.File, first: from, from: from, end: end, foundAt: sr.now.Mono,
		retryAt: sr.now.Mono, delay: firstRepairDelay}
	sr.ranges = append(sr.ranges, r)
	m.damage.ranges = append(m.damage.ranges, r)
	sr.damage.found++
	sr.cfg.Probe.Hit(probe.DamageFound)
	sr.note("group %d: segment file %s is corrupt at byte %d, offsets %d to %d: %s",
		m.id, d.File, d.Position, from, end-1, d.Cause)
	// The journal may refer to large batches in the file. After a checkpoint, a restart no longer reads them.
	sr.s.disks.checkpointSoon()
	sr.wakeAt(sr.now.Mono)
	return r
}

func (d *SegmentDamage) end() model.Offset { return max(d.End, d.Offset+1) }

// localStart is the first offset that a partition's replica must have on disk.
func (m *member) localStart() model.Offset {
	p, ok := m.partition()
	if !ok {
		return 0
	}
	return markOf(m.id, p, m.resetAt).Start
}

// startRepairs begins the attempts that are due, as far as the limits allow.
func (sr *segmentReader) startRepairs() {
	for _, r := range slices.Clone(sr.ranges) {
		m := r.member
		switch {
		case r.stage != repairWaiting:
		case r.end <= m.localStart():
			sr.info("group %d: the damaged offsets in segment file %s have expired", m.id, r.file)
			sr.forget(r)
		case sr.now.Mono < r.retryAt:
			sr.wakeAt(r.retryAt)
		case m.emptying || m.resetAt != nil: // the files and the state disagree about the start
			sr.wakeAt(sr.now.Mono.Add(firstRepairDelay))
		case m.damage.running == nil && sr.runningRepairs < maxRunningRepairs: // else the end of another wakes it
			m.damage.running = r
			sr.runningRepairs++
			r.from = max(r.from, m.localStart())
			r.stage, r.writes = repairExamining, 0
			sr.emit(SegmentRepair{Group: m.id, Offset: r.from})
		}
	}
}

// repairDone follows the examination of a file or a write.
func (sr *segmentReader) repairDone(ev *RepairDone) {
	m := sr.s.byGroup[ev.Group]
	if m == nil || m.damage.running == nil {
		return
	}
	switch r := m.damage.running; {
	case r.stage != repairExamining && r.stage != repairWriting: // it answers an earlier replica of the group
	case ev.Damage != nil:
		r.isGap = true
		sr.fetchDamaged(r, ev.Damage)
	case ev.Err != nil:
		sr.failRepair(r, ev.Err)
	default:
		r.isGap = false
		sr.verify(r)
	}
}

func (sr *segmentReader) verify(r *damagedRange) {
	r.stage = repairVerifying
	sr.read(storedRead{member: r.member, purpose: readForRepair, damaged: r, offset: r.from, maxBytes: copyBytes})
}

// verified takes the result of reading a range back.
func (sr *segmentReader) verified(r *damagedRange, ev *ReadDone) {
	switch {
	case r.stage != repairVerifying:
	case ev.Damage != nil:
		sr.fetchDamaged(r, ev.Damage)
	case ev.Err != nil:
		sr.failRepair(r, ev.Err)
	case len(ev.Data) == 0:
		sr.failRepair(r, model.Errorf(model.Unavailable, "the offsets are not stored yet"))
	default:
		r.from, r.writes = runEnd(ev.Data), 0
		if r.from < r.end {
			sr.verify(r)
			return
		}
		sr.finishRepair(r)
	}
}

// runEnd returns the offset after a run of checked batches.
func runEnd(run []byte) (end model.Offset) {
	for len(run) > 0 {
		v, err := batch.ParseHeader(run)
		if err != nil {
			break
		}
		run, end = run[len(v):], v.Next()
	}
	return end
}

// fetchDamaged gets the batches from the first damaged one on, and has them written.
func (sr *segmentReader) fetchDamaged(r *damagedRange, d *SegmentDamage) {
	m := r.member
	if from := max(d.Offset, m.localStart()); from != r.from {
		r.from, r.writes = from, 0
	}
	r.first, r.end = min(r.first, r.from), max(r.end, d.end())
	switch {
	case r.from >= r.end:
		sr.retryLater(r) // it has expired meanwhile
		return
	case r.writes >= maxRepairs:
		sr.failRepair(r, model.Errorf(model.DataLoss,
			"offset %d is still corrupt after %d repairs: the disk is losing writes; replace it", r.from, maxRepairs))
		return
	}
	r.stage = repairFetching
	sr.fetch(m, r.from, d.lostEnd(), copyBytes, func(run []byte, source string, err *model.Error) {
		if r.stage != repairFetching {
			return
		}
		if err != nil {
			sr.measureLoss(r, err)
			return
		}
		r.lostEnd = 0
		switch {
		case r.isGap && !sr.s.disks.reserveReplicated(uint64(len(run))):
			sr.failRepair(r, model.Errorf(model.ResourceExhausted, "the disk is nearly full"))
		default:
			r.stage, r.source = repairWriting, source
			r.writes++
			sr.emit(SegmentRepair{Group: m.id, Offset: r.from, Batch: run})
		}
	})
}

func (sr *segmentReader) finishRepair(r *damagedRange) {
	sr.damage.repaired++
	sr.cfg.Probe.Hit(probe.DamageRepaired)
	outcome := "are readable again"
	if r.source != "" {
		outcome = "were repaired from " + r.source
	}
	sr.info("group %d: offsets %d to %d in segment file %s %s", r.member.id, r.first, r.end-1, r.file, outcome)
	sr.forget(r)
}

// failRepair ends an attempt.
func (sr *segmentReader) failRepair(r *damagedRange, err *model.Error) {
	r.problem = err.Message
	if err.End > r.from {
		r.problem = ""
	}
	if err.Code == model.DataLoss || sr.now.Mono.Sub(r.foundAt) >= repairPatience {
		sr.reportUnrepaired(r, err)
	}
	sr.retryLater(r)
}

func (sr *segmentReader) reportUnrepaired(r *damagedRange, err *model.Error) {
	if r.unrepaired || r.stage == repairEnded {
		return
	}
	r.unrepaired = true
	sr.damage.unrepaired++
	sr.saveDamage()
	sr.cfg.Probe.Hit(probe.DamageNotRepaired)
	sr.logError("group %d: offsets %d to %d in segment file %s were not repaired: %s",
		r.member.id, r.from, r.end-1, r.file, err.Message)
}

func (sr *segmentReader) retryLater(r *damagedRange) {
	sr.endAttempt(r)
	r.stage, r.retryAt = repairWaiting, sr.now.Mono.Add(r.delay)
	r.delay = min(2*r.delay, maxRepairDelay)
}

func (sr *segmentReader) endAttempt(r *damagedRange) {
	if r.member.damage.running == r {
		r.member.damage.running = nil
		sr.runningRepairs--
		sr.wakeAt(sr.now.Mono)
	}
}

func (sr *segmentReader) forget(r *damagedRange) {
	sr.endAttempt(r)
	r.stage = repairEnded
	isEnded := func(o *damagedRange) bool { return o == r }
	r.member.damage.ranges = slices.DeleteFunc(r.member.damage.ranges, isEnded)
	sr.ranges = slices.DeleteFunc(sr.ranges, isEnded)
	if r.unrepaired {
		sr.saveDamage()
	}
}

// dropRepair forgets the damage of a replica that is removed.
func (sr *segmentReader) dropRepair(m *member) {
	for _, r := range slices.Clone(m.damage.ranges) {
		sr.forget(r)
	}
}
