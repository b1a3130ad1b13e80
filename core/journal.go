package core

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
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
	disk    diskStall

	sequence   uint64 // of the last record appended, counted from this start
	base       uint64 // of the last record found at this start, counted over all
	durable    uint64 // highest known durable, counted over all
	queue      []queued
	waiting    int // bytes of queue
	bulkBytes  int // of those, in bulk records
	generation uint64
	bytes      int64      // appended in this generation behind its bases
	records    int        // likewise
	marked     uint64     // sequence of the last sync mark
	synced     uint64     // sequence of the last record that asked for a sync
	markAt     model.Mono // when idle until then, a sync mark goes out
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

// lookAtDisk takes the time up to which events have been handled, because a sync's completion can wait among them.
func (j *journalState) lookAtDisk(heard model.Mono) {
	if j.disk.Look(heard, j.base+j.synced, j.durable) {
		j.cfg.Probe.Hit(probe.DiskHangs)
		j.logError("the disk has been stalled for %v: transferring leadership to other nodes; "+
			"check the system log for disk errors, and stop this node if the disk does not recover", j.disk.Stalled())
	}
}

// resume continues the journal that the host found on disk.
func (j *journalState) resume(rec *Recovered) {
	j.generation, j.base, j.durable, j.records = rec.Generation, rec.Sequence, rec.Sequence, len(rec.Records)
	for i := range rec.Records {
		j.count(&rec.Records[i])
	}
}

// roll starts the next generation with the given records, and returns their size.
func (j *journalState) roll(bases []JournalRecord) (bytes int64) {
	j.generation++
	j.emit(JournalRoll{j.generation})
	for i, b := range bases {
		bytes += int64(b.Payload.Len())
		j.append(b, i == len(bases)-1, nil, nil)
	}
	j.bytes, j.records = 0, 0 // what the next one would begin with, too, is no growth
	return bytes
}
