package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/internal/boots"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/stall"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// retryHint is what a caller is told to wait when nothing better is known.
const retryHint = 50 * time.Millisecond

// queued is a journal record under way and who waits for it.
type queued struct {
	sequence uint64
	bytes    int
	member   *member
	then     func()
}

// A record under way holds its payload and, in its group, what is to be said once it is
// durable: recordBytes more. Beyond Limits.JournalQueueBytes of all of them groups take nothing
// new that would have to be written: publishers are throttled, and raft sends again.
const (
	recordBytes       = 1 << 10
	journalQueueBytes = 128 << 20
)

// journalState is the shard's view of its journal.
type journalState struct {
	*env
	space   *diskspace.Budget
	upgrade *upgrade.State
	disk    stall.Disk

	sequence   uint64 // of the last record appended, counted from this start
	base       uint64 // of the last record found at this start, counted over all
	durable    uint64 // highest known durable, counted over all
	queue      []queued
	waiting    int // bytes of queue
	bulkBytes  int // of those, in bulk records
	generation uint64
	bytes      int64 // appended in this generation behind its bases
	baseBytes  int64 // of the bases that this generation began with
	stateBytes int64 // of the last checkpoint
	records    int
	marked     uint64     // sequence of the last sync mark
	synced     uint64     // sequence of the last record that asked for a sync
	markAt     model.Mono // when idle until then, a sync mark goes out

	checkpoint   uint64 // id of the one under way; 0: none
	checkpoints  uint64
	checkpointAt model.Mono // not before, unless the journal is long
	releases     bool       // the next checkpoint deletes more than the journal
}

// append queues a record. member's replica hears of its durability, then runs too.
func (j *journalState) append(rec JournalRecord, sync bool, m *member, then func()) uint64 {
	if bytes := j.partBytes(&rec); bytes > 0 {
		return j.appendParts(rec, bytes, sync, m, then)
	}
	j.sequence++
	if m != nil || then != nil {
		q := queued{j.sequence, rec.Payload.Len() + recordBytes, m, then}
		j.queue = append(j.queue, q)
		j.waiting += q.bytes
		j.bulkBytes += q.bulkBytes()
	}
	j.count(&rec)
	j.records++
	if sync {
		j.synced = j.sequence
		j.disk.Begin(j.now.Mono)
		if rec.Type != RecordMark {
			j.markAt = j.now.Mono.Add(j.cfg.Timing.MarkAfter)
			if j.cfg.Choice.Rare(choice.MarkNow) {
				j.markAt = j.now.Mono
			}
		}
	}
	j.emit(JournalAppend{j.sequence, rec, sync, j.upgrade.Directory()})
	return j.sequence
}

func (j *journalState) count(rec *JournalRecord) {
	bytes := int64(rec.Payload.Len()) + 96
	j.bytes += bytes
	j.space.Journaled(bytes)
}

// full says that too much waits for the disk to accept a record of the given size. Bulk records
// do not count against small ones, so up to twice the limit can wait.
func (j *journalState) full(size int) bool {
	if size < BulkBytes {
		return j.waiting-j.bulkBytes > j.cfg.Limits.JournalQueueBytes
	}
	return j.waiting > j.cfg.Limits.JournalQueueBytes
}

// bulkBytes returns the size of a bulk record, and 0 for a small one.
func (q *queued) bulkBytes() int {
	if q.bytes < BulkBytes+recordBytes {
		return 0
	}
	return q.bytes
}

func (j *journalState) write(rec JournalRecord, sync bool) uint64 {
	return j.append(rec, sync, nil, nil)
}

func (j *journalState) done(upto uint64) {
	if upto > j.sequence {
		panic(fmt.Sprintf("journal says record %d is durable; %d were written", upto, j.sequence))
	}
	j.durable = max(j.durable, j.base+upto)
	if j.disk.Hangs {
		j.info("the disk has recovered")
	}
	waitingBefore := j.waiting
	var thens []func()
	for len(j.queue) > 0 && j.queue[0].sequence <= upto {
		q := takeNext(&j.queue, false)
		j.waiting -= q.bytes
		j.bulkBytes -= q.bulkBytes()
		if q.member != nil && !q.member.gone {
			q.member.r.Durable(upto) // the first call of a group takes all its writes up to here
		}
		if q.then != nil {
			thens = append(thens, q.then)
		}
	}
	j.disk.Progress(j.now.Mono, waitingBefore-j.waiting)
	for _, then := range thens {
		then()
	}
}

// tick writes a sync mark when the journal has been idle: a witness that
// what came before it was durable, so that damage there is never taken for a torn tail.
func (j *journalState) tick() {
	if j.now.Mono < j.markAt {
		return
	}
	j.markAt = model.Never
	if j.synced > j.marked {
		j.marked = j.write(JournalRecord{Type: RecordMark}, true)
	}
}

func (j *journalState) lookAtDisk() {
	if j.disk.Look(j.now.Mono, j.base+j.synced, j.durable) {
		j.cfg.Probe.Hit(probe.DiskHangs)
		j.logError("the disk has been stalled for %v: transferring leadership to other nodes; "+
			"check the system log for disk errors, and stop this node if the disk does not recover", j.disk.Stalled())
	}
}

// next returns when a mark or a checkpoint is due. A node without a cluster writes no checkpoint.
func (j *journalState) next(founded bool) model.Mono {
	if founded && j.checkpoint == 0 && j.records > 0 {
		return min(j.markAt, j.checkpointAt)
	}
	return j.markAt
}

// resume continues the journal that the host found on disk.
func (j *journalState) resume(rec *Recovered) {
	j.generation, j.base, j.durable, j.records = rec.Generation, rec.Sequence, rec.Sequence, len(rec.Records)
	j.checkpointAt = j.now.Mono.Add(j.cfg.Timing.CheckpointAfter)
	for i := range rec.Records {
		j.count(&rec.Records[i])
	}
}

// checkpointState is the whole shard in one blob.
type checkpointState struct {
	founding *meta.Founding
	seen     uint64
	lives    boots.Lives
	members  []memberState
}

type memberState struct {
	definition definition
	applied    replica.Applied
	machine    wire.Pieces // is encoded in place of applied.Machine, if set
}

// Code implements wire.Coder.
func (c *checkpointState) Code(w *wire.Codec) {
	w.Version(2)
	founded := c.founding != nil
	w.Bool(&founded)
	if founded {
		if w.Decoding {
			c.founding = &meta.Founding{}
		}
		c.founding.Code(w)
	}
	wire.Uint(w, &c.seen)
	c.lives.Code(w)
	wire.Slice(w, &c.members, func(w *wire.Codec, m *memberState) {
		m.definition.Code(w)
		if m.machine != nil {
			m.applied.EncodeWith(w, m.machine)
			return
		}
		m.applied.Code(w)
	})
}

// checkpointBytes is how long the journal may grow. It is more with many groups:
// a checkpoint syncs the segments of each that got something. It is also more with many
// entries in flight, because a checkpoint writes those again, and with a large state, which
// it encodes on the event loop. It is less on a disk that fills.
func (j *journalState) checkpointBytes(members int) int64 {
	const groups, most, perBaseByte = 256, 4, 64
	const largeStateBytes, perStateByte = 1 << 20, 3
	limit := j.cfg.Limits.CheckpointBytes
	bytes := min(max(limit, limit/groups*int64(members), perBaseByte*j.baseBytes), most*limit)
	if j.stateBytes >= largeStateBytes {
		bytes = max(bytes, perStateByte*j.stateBytes)
	}
	return min(bytes, j.space.JournalLimit(j.baseBytes))
}

// maybeCheckpoint starts a checkpoint when the journal has grown long or old.
// The new generation begins, in the journal's FIFO, with each group's hard state
// and every entry above its applied index; the state itself goes to the manifest.
func (s *Shard) maybeCheckpoint() {
	j := &s.journal
	if j.checkpoint != 0 || s.founding == nil {
		return
	}
	due := j.bytes >= j.checkpointBytes(len(s.members)) || j.records > 0 && s.now.Mono >= j.checkpointAt
	if !due && (j.records == 0 || !s.cfg.Choice.Rare(choice.CheckpointNow)) {
		return
	}
	// Asked of all before anything is gathered: a long journal brings every step here, and
	// a step that gathers states in vain is late for the disk's word that ends the waiting.
	if slices.ContainsFunc(s.members, func(m *member) bool { return m.emptying || !m.r.MayCheckpoint() }) {
		s.cfg.Probe.Hit(probe.CheckpointWaits)
		j.checkpointAt = s.now.Mono.Add(retryHint)
		return // a snapshot is being installed, or the store emptied; soon
	}
	st := checkpointState{founding: s.founding, seen: s.seen, lives: s.lives}
	var bases []JournalRecord
	var marks []SegmentMark
	for _, m := range s.members {
		applied, machine, payload := m.r.CheckpointShared()
		m.noteStateSize(machine.Len())
		st.members = append(st.members, memberState{m.g, applied, machine})
		bases = append(bases, JournalRecord{Type: RecordBase, Group: m.id,
			Index: applied.Index, Term: applied.Term, Payload: payload})
		if p, ok := m.partition(); ok {
			marks = append(marks, markOf(m.id, p, m.resetAt))
		}
		if m.resetAt != nil { // the generation that says it is about to go
			bases = append(bases, JournalRecord{Type: RecordReset, Group: m.id, Index: uint64(*m.resetAt)})
		}
	}
	state := wire.NewSplit() // so that large snapshots are copied once
	st.Code(&state)
	j.startCheckpoint(bases, state.Pieces(), marks)
}

func (j *journalState) startCheckpoint(bases []JournalRecord, state wire.Pieces, marks []SegmentMark) {
	j.generation++
	j.emit(JournalRoll{j.generation})
	j.baseBytes, j.stateBytes = 0, int64(state.Len())
	for i, b := range bases {
		j.baseBytes += int64(b.Payload.Len())
		j.append(b, i == len(bases)-1, nil, nil)
	}
	j.bytes, j.records, j.releases = 0, 0, false // what the next one would begin with, too, is no growth
	j.checkpoints++
	j.checkpoint = j.checkpoints
	j.space.CheckpointStarted(state.Len(), j.baseBytes)
	effect := Checkpoint{ID: j.checkpoint, Generation: j.generation, Segments: marks}
	if j.cfg.CheckpointInPieces {
		effect.Pieces = state
	} else {
		effect.State = state.Join()
	}
	j.emit(effect)
}

// checkpointDone reports whether the checkpoint succeeded and another should follow to delete segments.
func (j *journalState) checkpointDone(ev CheckpointDone) bool {
	if ev.ID != j.checkpoint {
		return false
	}
	j.checkpoint = 0
	j.checkpointAt = j.now.Mono.Add(j.cfg.Timing.CheckpointAfter)
	if ev.Err != nil {
		j.records++ // still owed
		j.checkpointAt = j.now.Mono.Add(j.cfg.Timing.CheckpointAfter / 10)
		return false
	}
	j.space.CheckpointDone()
	return j.releases
}

// saveLives writes what is known to the journal. Nobody waits for it.
func (s *Shard) saveLives() {
	s.livesAt = model.Never
	if s.founding == nil {
		return // nothing depends on this folder yet
	}
	s.lives.Saved()
	s.journal.write(JournalRecord{Type: RecordLives, Payload: wire.Pieces{wire.Encode(&s.lives)}}, false)
}
