package core

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Reads of segments. A read that meets damage starts a repair (damage.go), and does not wait for
// it: it gets its batches from another copy (fetch.go). Only when there is none does the reader
// hear of DATA_LOSS.

// A segment read gets sharedReadBytes divided by the number of reads in progress, and at least
// minReadBytes or one batch. Otherwise many readers would fill the memory, and queue for so long
// that all of them time out.
const (
	sharedReadBytes = 16 << 20
	minReadBytes    = 64 << 10
)

// segmentReader runs the reads of segments, the scrub, and the repairs that they lead to.
type segmentReader struct {
	*env
	s        *Shard
	reads    map[uint64]storedRead // by effect ID
	lastRead uint64
	damage   damageCount
	scrub    scrub

	unverified []*member // see verify_replica.go

	ranges         []*damagedRange // in the order in which they were found
	runningRepairs int
	fetches        []*fetch // that wait for a replica
	lastAsk        uint64
	dueAt          model.Mono // of the ranges and fetches
}

// readPurpose says who gets the result of a read.
type readPurpose uint8

const (
	readForMachine readPurpose = iota
	readForScrub
	readForRepair
	readForPeer
	readForRecheck
	readForRecovery
)

// storedRead is a read of segments under way.
type storedRead struct {
	member   *member
	purpose  readPurpose
	id       uint64 // the machine's
	offset   model.Offset
	maxBytes int
	byTime   bool // the first batch of at or later, not the one at offset
	at       model.Wall

	damaged  *damagedRange // of readForRepair
	peer     origin        // of readForPeer
	peerLife model.Incarnation
}

func (sr *segmentReader) wakeAt(at model.Mono) { sr.dueAt = min(sr.dueAt, at) }

func (sr *segmentReader) next() model.Mono { return min(sr.dueAt, sr.scrub.at) }

func (sr *segmentReader) tick() {
	if sr.now.Mono >= sr.dueAt {
		sr.dueAt = model.Never
		sr.expireFetches()
		sr.startRepairs()
		sr.reportDamage()
	}
	if sr.now.Mono >= sr.scrub.at {
		sr.scrubMore()
	}
}

func (sr *segmentReader) read(r storedRead) {
	sr.lastRead++
	r.maxBytes = min(r.maxBytes, max(sharedReadBytes/(len(sr.reads)+1), minReadBytes))
	sr.reads[sr.lastRead] = r
	if r.byTime {
		sr.emit(ReadAt{sr.lastRead, r.member.id, r.at})
		return
	}
	sr.emit(Read{ID: sr.lastRead, Group: r.member.id, Offset: r.offset, MaxBytes: r.maxBytes,
		Scrub: r.purpose == readForScrub || r.purpose == readForRepair || r.purpose == readForRecovery})
}

func (sr *segmentReader) readDone(ev *ReadDone) {
	r, ok := sr.reads[ev.ID]
	if !ok {
		return
	}
	var damaged *damagedRange
	if ev.Damage != nil && r.purpose != readForRepair {
		damaged = sr.noteDamage(r.member, ev.Damage)
	}
	if ev.Damage == nil || r.purpose != readForMachine {
		sr.endRead(ev)
		return
	}
	if r.byTime {
		r.offset, r.maxBytes = max(ev.Damage.Offset, r.member.localStart()), copyBytes
	}
	sr.readElsewhere(ev, r, damaged)
}

// readElsewhere answers a read that has failed with batches from another copy. damaged may be nil.
func (sr *segmentReader) readElsewhere(failed *ReadDone, r storedRead, damaged *damagedRange) {
	sr.fetch(r.member, r.offset, failed.Damage.lostEnd(), r.maxBytes, func(run []byte, _ string, err *model.Error) {
		if err != nil {
			if damaged != nil && err.Code == model.DataLoss {
				sr.reportUnrepaired(damaged, err)
			}
			d := failed.Damage
			unreadable := model.Errorf(err.Code,
				"offsets %d to %d of this partition are corrupt on node %s (segment file %s, byte %d), and %s",
				d.Offset, d.end()-1, sr.cfg.Self, d.File, d.Position, err.Message)
			unreadable.End = err.End
			sr.endRead(&ReadDone{ID: failed.ID, Err: unreadable})
			return
		}
		if r.byTime {
			r.offset = runEnd(run)
			run = firstBatchAt(run, r.at)
		}
		if p, _ := r.member.partition(); len(run) == 0 && r.offset < p.HighWatermark() {
			sr.readElsewhere(failed, r, damaged)
			return
		}
		sr.endRead(&ReadDone{ID: failed.ID, Data: run})
	})
}

// firstBatchAt returns the first of a run of checked batches that was appended at t or later, or nil.
func firstBatchAt(run []byte, t model.Wall) []byte {
	batches, _ := batch.Split(run)
	for _, v := range batches {
		if v.AppendTime() >= t {
			return v
		}
	}
	return nil
}

// endRead hands a read's result to whoever asked.
func (sr *segmentReader) endRead(ev *ReadDone) {
	id := ev.ID
	r := sr.reads[id]
	delete(sr.reads, id)
	switch {
	case r.purpose == readForScrub:
		sr.scrubbed(&r, ev)
	case r.purpose == readForRepair:
		sr.verified(r.damaged, ev)
	case r.purpose == readForRecovery:
		sr.unverifiedWasRead(&r, ev)
	case r.purpose == readForPeer:
		sr.answerFetch(&r, ev)
	case r.purpose == readForRecheck: // readDone has noted any damage
	case !r.member.gone:
		r.member.machine.ReadDone(r.member, r.id, ev.Data, ev.Err)
		sr.s.runQueue.touch(r.member)
	}
}
