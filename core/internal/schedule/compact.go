package schedule

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// compactor is a Releaser's work on the size of the log. A survey counts the pending records
// whenever the closed segments have doubled or the pending messages have halved. A compaction then
// removes the longest prefix of which at most half is pending.
//
// On low disks, any finished message causes a count, and a compaction trims each segment before it copies the next.
type compactor struct {
	surveyAt        model.Mono
	surveyedBytes   int // of the closed segments that remained
	surveyedPending uint64

	trimTo    model.Offset // 0: no compaction is running
	copiedTo  model.Offset // pending records below it have copies, or are in copies
	copies    *call.Transfer
	copiesEnd model.Offset // all stored copies are below it
	proposeAt model.Mono
}

// closedChunks returns the chunks of closed segments that cannot grow any more.
func (r *Releaser) closedChunks() []chunk {
	closed := r.chunks[:r.chunkAt(r.log.ClosedEnd())]
	// Indexing can extend the last chunk. A trim to its present end would then fall inside it, and passes would skip it.
	if r.indexed < r.log.ClosedEnd() && len(closed) > 0 {
		return closed[:len(closed)-1]
	}
	return closed
}

// surveyDue reports whether to start a survey. It checks at most once per pollEvery, and a call uses up that check.
func (r *Releaser) surveyDue(h group.Host) bool {
	if r.trimTo != 0 || r.mayHaveLost() || r.avoidsStore(h.Now()) || h.Now() < r.surveyAt {
		return false
	}
	r.surveyAt = h.Now().Add(pollEvery)
	bytes := 0
	for _, c := range r.closedChunks() {
		bytes += c.bytes
	}
	if r.disksLow() {
		return bytes > 0 && (bytes != r.surveyedBytes || r.Pending() != r.surveyedPending)
	}
	logDoubled := bytes >= 2*r.surveyedBytes
	pendingHalved := 2*r.Pending() <= r.surveyedPending
	return bytes > 0 && (logDoubled || pendingHalved)
}

func (r *Releaser) planCompaction() {
	bytes, live, trimmed := 0, 0, 0
	for _, c := range r.closedChunks() {
		bytes += c.bytes
		live += c.live
		atMostHalfPending := 2*live <= bytes
		if atMostHalfPending && r.log.CanTrim(c.to) {
			r.trimTo = c.to
			trimmed = bytes
		}
	}
	r.surveyedBytes = bytes - trimmed
	r.surveyedPending = r.Pending()
	r.copiedTo = r.log.LogStart()
	r.copiesEnd = 0
}

// readCopies reads the next records that a compaction must keep.
func (r *Releaser) readCopies(h group.Host) {
	if r.copies != nil || r.copiedTo >= r.trimTo {
		return
	}
	// A finished message never becomes pending again, so a chunk without live records needs no read.
	i := r.chunkAt(r.copiedTo)
	for r.copiedTo < r.trimTo && r.chunks[i].live == 0 {
		r.copiedTo = r.chunks[i].to
		i++
	}
	if r.copiedTo >= r.trimTo {
		r.log.Wake() // the next Advance can trim
		return
	}
	if r.copiesWait(h.Now()) || r.outboxStalled(h.Now()) || !r.copyBytes.Take(r.chunks[i].live) {
		return
	}
	r.fetch(h, r.copiedTo, r.chunks[i].to, func(records []Record, next model.Offset) {
		r.copiedTo = next
		var kept []batch.Message
		for i := range records {
			if r.log.Outbox().Open.Contains(records[i].ID) {
				kept = append(kept, records[i].stored())
			}
		}
		if len(kept) > 0 {
			r.copies = &call.Transfer{Catalog: h.Catalog().Version(),
				Batches: []call.Outgoing{{Topic: r.topic, Batch: batch.Encode(kept, batch.Options{})}}}
		}
	})
}

// copiesWait reports whether the next records of a compaction must not be copied yet.
func (r *Releaser) copiesWait(now model.Mono) bool {
	evicted := r.copiedTo < r.log.LocalStart()
	if r.disksLow() {
		// A copy of evicted records takes space and frees none.
		return evicted || r.nextTrim() <= r.copiedTo
	}
	return evicted && r.avoidsStore(now)
}

// nextTrim returns the offset of a compaction's next trim. Low disks have no room for all copies at once.
func (r *Releaser) nextTrim() model.Offset {
	if !r.disksLow() {
		return r.trimTo
	}
	copied := r.chunks[:r.chunkAt(min(r.copiedTo, r.trimTo))]
	for _, c := range slices.Backward(copied) {
		if r.log.CanTrim(c.to) {
			return c.to
		}
	}
	return r.trimTo
}

func (r *Releaser) sendCopies(h group.Host) {
	if r.copies == nil {
		return
	}
	r.transfer(h, r.copies, func() {
		r.copies = nil
		r.copyBytes.Release()
		r.copiesEnd = r.log.Next()
	})
}

// compact trims the log once the copies can take the place of their originals.
func (r *Releaser) compact(h group.Host) {
	if r.trimTo == 0 {
		return
	}
	before := r.nextTrim()
	copiesStored := r.copiedTo >= before && r.copies == nil
	// The trim drops the originals' chunks, so a pass must be able to find the copies in others.
	copiesIndexed := r.indexed >= r.copiesEnd
	if !copiesStored || !copiesIndexed {
		return
	}

	trimmed := r.log.LogStart() >= r.trimTo
	// Segments can be merged, and a trim to an offset inside a segment has no effect.
	boundaryLost := !r.log.CanTrim(r.trimTo)
	if trimmed || boundaryLost {
		r.trimTo = 0
		return
	}
	if h.Now() < r.proposeAt {
		return
	}

	// A restore must find each pending message, so the originals stay until the copies are uploaded.
	hasStore := tier.SettingsOf(h.Catalog()).Enabled()
	awaitsUpload := hasStore && r.log.TieredEnd() < r.copiesEnd
	if awaitsUpload {
		if r.log.ClosedEnd() < r.copiesEnd { // only closed segments are uploaded
			r.proposeAt = h.Now().Add(pollEvery)
			r.log.Roll()
		}
		return
	}
	// Nothing reports a lost proposal, so it is repeated until the log's start has moved.
	r.proposeAt = h.Now().Add(pollEvery)
	r.checkTrim(before, hasStore)
	r.log.Trim(before)
}
