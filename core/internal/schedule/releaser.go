package schedule

import (
	"cmp"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// releaseEvery lets messages that are due in quick succession share their log entries.
	releaseEvery = 50 * time.Millisecond
	// pollEvery bounds the time until a step of the clocks is noticed.
	pollEvery  = time.Second
	retryPause = 100 * time.Millisecond
)

// Limits bound a Releaser's memory and its topic's messages. Zero fields take the default.
type Limits struct {
	WindowBytes  int   // 16 MiB; a read is a sixteenth of it
	Pending      int   // model.MaxScheduled
	PendingBytes int64 // 2 GiB
}

// Log is the staging partition, at its leader.
type Log interface {
	LogStart() model.Offset
	// LocalStart returns the first offset on disk. Reads below it need the object store.
	LocalStart() model.Offset
	ClosedEnd() model.Offset
	TieredEnd() model.Offset
	Next() model.Offset
	StartsSegment(o model.Offset) bool
	// SegmentEnd returns the next start of a segment after an offset, or the end of the log.
	SegmentEnd(o model.Offset) model.Offset
	// BytesFrom returns the size of the segment with an offset and of all later ones.
	BytesFrom(o model.Offset) uint64
	Outbox() *outbox.State
	// Transfer proposes a transfer, and calls done once it is refused or its batches are stored.
	Transfer(t *call.Transfer, done func(*model.Error))
	// CanTrim reports whether Trim works for an offset that starts a batch. On disk, it must start a segment.
	CanTrim(before model.Offset) bool
	// Roll and Trim propose to close the active segment, and to delete the records below an offset.
	Roll()
	Trim(before model.Offset)
	// Wake asks for a call of Advance.
	Wake()
}

// Releaser appends a staging log's messages to their topic when they are due. It lasts for one leadership.
type Releaser struct {
	log    Log
	group  model.GroupID
	topic  model.TopicID // the staging topic
	limits Limits
	index
	memory
	losses
	outage
	violation string // of an invariant, for Audit
	stopped   bool
	pressure  diskspace.Pressure

	// Messages that are due up to cutoff can be released: all that were stored by then are indexed.
	// It moves to markTime once the index reaches markEnd.
	cutoff, markTime model.Wall
	markEnd          model.Offset

	troubledSince model.Wall // the last time without a problem
	recordProblem string     // why the last release stopped at a record that it could not decode
	transferring  bool
	releasing     bool // the transfer is a release
	releaseAt     model.Mono
	spaceRetryAt  model.Mono // ends the pause after a transfer that did not fit on the disks; 0: none
	spaceRefusal  string     // why it did not
	releasedLast  bool       // a compaction has the next turn
	compactor
}

// NewReleaser returns the Releaser of a staging topic.
func NewReleaser(log Log, staging *model.Topic, l Limits, node *nodelimit.Scheduling) *Releaser {
	l.WindowBytes = cmp.Or(l.WindowBytes, 16<<20)
	l.Pending = cmp.Or(l.Pending, model.MaxScheduled)
	l.PendingBytes = cmp.Or(l.PendingBytes, 2<<30)
	return &Releaser{log: log, group: staging.Partitions[0], topic: staging.ID, limits: l,
		memory: newMemory(node, log.Wake),
		index:  index{indexed: log.LogStart(), unloaded: never}, cutoff: math.MinInt64, markTime: math.MinInt64}
}

// SetDiskPressure says how far low disks restrict the log, and reports whether that has changed.
func (r *Releaser) SetDiskPressure(pressure diskspace.Pressure) bool {
	if pressure == r.pressure {
		return false
	}
	r.pressure = pressure
	r.log.Wake()
	return true
}

func (r *Releaser) disksLow() bool { return r.pressure != diskspace.NoPressure }

// releasesPaused reports whether the remaining disk space is kept for a compaction's copies, or was too little for the
// last transfer.
func (r *Releaser) releasesPaused() bool {
	return r.pressure == diskspace.HighPressure || r.spaceRetryAt != 0
}

// Advance does the work that is possible now, and returns when to call it again at the latest.
func (r *Releaser) Advance(h group.Host) model.Mono {
	now, known := h.ClusterTime()
	if !known {
		// This node's clock alone could release messages early.
		r.releaseClaims()
		return h.Now().Add(pollEvery)
	}
	r.dropTrimmed()
	if r.unloaded.due > now+passAhead {
		r.storeProblem = "" // no message needs the skipped chunks yet
	}
	if r.Problem() == "" {
		r.troubledSince = now
	}
	// Released and canceled messages leave the window only here.
	for len(r.window.records) > 0 && !r.log.Outbox().Open.Contains(r.window.records[0].ID) {
		r.window.removeFirst()
	}

	// Under steady publishing the index may never reach the end of the log, so the cutoff follows marks.
	if r.markEnd <= r.indexed {
		r.cutoff = r.markTime
		r.markTime = now
		r.markEnd = r.log.Next()
	}
	r.cutoff = min(r.cutoff, now) // the clocks may have stepped back since the mark
	if r.indexed == r.log.Next() {
		r.cutoff = now
	}

	r.compact(h)
	if h.Now() >= r.spaceRetryAt {
		r.spaceRetryAt = 0
	}
	outboxFree := !r.transferring && !r.log.Outbox().Sending() && r.spaceRetryAt == 0
	if outboxFree || r.busySince == 0 {
		r.busySince = h.Now()
	}
	if outboxFree {
		// Releases and copies share the outbox. They take turns, so that neither starves.
		copiesAreNext := r.releasedLast && r.copies != nil
		r.releasedLast = false
		if !copiesAreNext {
			r.releasedLast = r.release(h)
		}
		if !r.releasedLast {
			r.sendCopies(h)
		}
	}
	r.updateMemory(h.Now(), now)
	r.read(h, now)
	return r.next(h.Now(), now)
}

// next returns when time alone gives the Releaser something to do.
func (r *Releaser) next(now model.Mono, wall model.Wall) model.Mono {
	next := model.Never
	mayNeedCompaction := r.log.ClosedEnd() > r.log.LogStart()
	mayStall := r.reading || r.transferring
	if r.Pending() > 0 || r.PendingBytes() > 0 || mayNeedCompaction || mayStall || r.searchDue {
		next = now.Add(pollEvery)
	}
	if first := r.first(); first != never && first.due > wall {
		untilDue := time.Duration(first.due-wall) + time.Millisecond
		next = min(next, now.Add(min(pollEvery, untilDue)))
	}
	for _, at := range []model.Mono{r.releaseAt, r.readAt, r.spaceRetryAt} {
		if at > now {
			next = min(next, at)
		}
	}
	return next
}

// release starts a transfer of due messages, and reports whether there were any.
func (r *Releaser) release(h group.Host) bool {
	staging, ok := h.Catalog().TopicByID(r.topic)
	if !ok || h.Now() < r.releaseAt {
		return false
	}
	r.recordProblem = "" // the message may have been canceled
	if r.releasesPaused() {
		return false
	}
	due, full := r.claimDue()
	topic, _ := h.Catalog().Topic(staging.StagedTopic())
	partitions := uint32(len(topic.Partitions))
	// The keyless messages of a transfer share one partition. The epoch grows by the number of batches,
	// so without the hash it could select the same partitions every time.
	epochHash := (uint64(r.log.Outbox().Epoch) * 0x9e3779b97f4a7c15) >> 32
	keyless := model.Partition(epochHash % uint64(partitions))
	t := &call.Transfer{Catalog: h.Catalog().Version()}
	var batches outbox.Builder
	var last key
	for i := range due {
		record := &due[i]
		if !r.log.Outbox().Open.Contains(record.ID) {
			continue
		}
		m, err := record.Message()
		if err != nil {
			r.recordProblem = err.Error()
			break
		}
		to := outbox.Destination{Topic: topic.ID, Partition: keyless}
		if m.HasPartition {
			to.Partition = m.Partition
		} else if len(m.Key) > 0 {
			to.Partition = batch.PartitionIn(topic, m.Key)
		}
		if uint32(to.Partition) >= partitions { // this node's catalog is behind
			break
		}
		added := batches.Add(to, m.Message)
		if !added {
			full = true
			break
		}
		t.Offsets = append(t.Offsets, record.ID)
		last = record.key()
	}
	if len(t.Offsets) == 0 {
		return false
	}
	r.checkRelease(h, last)
	t.Batches = batches.Batches()
	// After a full transfer more messages are due already, so the next one does not wait.
	if !full {
		r.releaseAt = h.Now().Add(releaseEvery)
	}
	r.releasing = true
	r.transfer(h, t, r.releaseBytes.Release) // the next release waits behind those of other topics
	return true
}

// claimDue returns the records for the next release, as far as the node has room for them, and whether more are due.
func (r *Releaser) claimDue() (due []Record, more bool) {
	due, bytes, more := r.dueWithin(outbox.MaxBytes)
	if len(due) == 0 {
		return nil, false
	}
	// More messages can become due during the wait. Asking again for all of them could starve the topic.
	if held := r.releaseBytes.Held(); held >= due[0].size() {
		due, _, more = r.dueWithin(held)
		return due, more
	}
	if !r.releaseBytes.Take(bytes) {
		return nil, false
	}
	return due, more
}

// dueWithin returns the first records that may be released, up to a size but at least one.
func (r *Releaser) dueWithin(limit int) (due []Record, bytes int, more bool) {
	records := r.window.records
	for i := range records {
		wouldOvertakeUnloaded := !records[i].key().before(r.unloaded)
		if records[i].Due > r.cutoff || wouldOvertakeUnloaded {
			return records[:i], bytes, false
		}
		if i > 0 && bytes+records[i].size() > limit {
			return records[:i], bytes, true
		}
		bytes += records[i].size()
	}
	return records, bytes, false
}

func (r *Releaser) transfer(h group.Host, t *call.Transfer, succeeded func()) {
	r.transferring = true
	r.log.Transfer(t, func(err *model.Error) {
		r.transferring, r.releasing = false, false
		if err != nil && err.Reason == model.ReasonDiskFull {
			r.spaceRetryAt = h.Now().Add(pollEvery)
			r.spaceRefusal = err.Message
			r.copyBytes.Release() // topics on other disks may need the memory
		}
		if err != nil {
			// A refusal can be immediate, so waking now would retry in a busy loop.
			r.releaseAt = h.Now().Add(releaseEvery)
			return
		}
		succeeded()
		r.Shrink()
		r.log.Wake()
	})
}

// Overdue returns how long the earliest known message has been due, or the log has been unreadable.
func (r *Releaser) Overdue(now model.Wall) time.Duration {
	since := min(now, r.first().due)
	if r.Problem() != "" { // messages that cannot be read may be due
		since = min(since, r.troubledSince)
	}
	return time.Duration(now - since)
}

// Problem returns why pending messages cannot be read or released, or "".
func (r *Releaser) Problem() string {
	return cmp.Or(r.readProblem, r.storeProblem, r.recordProblem, r.lostProblem(), r.spaceProblem())
}

func (r *Releaser) spaceProblem() string {
	switch {
	case !r.releasesPaused() || r.first().due > r.cutoff:
		return ""
	case r.disksLow():
		return "due messages wait for disk space; see tapedeck cluster status"
	}
	// The status does not show a disk that is above the threshold.
	return "due messages wait for disk space: " + r.spaceRefusal
}
