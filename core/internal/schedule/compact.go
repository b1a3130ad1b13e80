package schedule

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// compactor is a Releaser's work on the size of the log. A survey counts the pending records
// whenever the closed segments have doubled or the pending messages have halved. A compaction then
// removes the longest prefix of which at most half is pending.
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

func (r *Releaser) closedChunks() []chunk { return r.chunks[:r.chunkAt(r.log.ClosedEnd())] }

func (r *Releaser) surveyDue(h host.Group) bool {
	if r.trimTo != 0 || h.Now() < r.surveyAt {
		return false
	}
	r.surveyAt = h.Now().Add(pollEvery)
	bytes := 0
	for _, c := range r.closedChunks() {
		bytes += c.bytes
	}
	return bytes > 0 && (bytes >= 2*r.surveyedBytes || 2*r.Pending() <= r.surveyedPending)
}

func (r *Releaser) planCompaction() {
	bytes, live, trimmed := 0, 0, 0
	for _, c := range r.closedChunks() {
		if bytes, live = bytes+c.bytes, live+c.live; 2*live <= bytes && r.log.StartsSegment(c.to) {
			r.trimTo, trimmed = c.to, bytes
		}
	}
	r.surveyedBytes, r.surveyedPending = bytes-trimmed, r.Pending()
	r.copiedTo, r.copiesEnd = r.log.LogStart(), 0
}

// readCopies reads the next records that a compaction must keep.
func (r *Releaser) readCopies(h host.Group) {
	if r.copies != nil || r.copiedTo >= r.trimTo {
		return
	}
	i := r.chunkAt(r.copiedTo)
	for ; r.copiedTo < r.trimTo && r.chunks[i].live == 0; i++ {
		r.copiedTo = r.chunks[i].to
	}
	if r.copiedTo >= r.trimTo {
		r.log.Wake()
		return
	}
	r.fetch(h, r.copiedTo, r.chunks[i].to, func(records []Record) {
		r.copiedTo += model.Offset(len(records))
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

func (r *Releaser) sendCopies(h host.Group) {
	if r.copies != nil {
		r.transfer(h, r.copies, func() { r.copies, r.copiesEnd = nil, r.log.Next() })
	}
}

// compact trims the log once the copies can take the place of their originals.
func (r *Releaser) compact(h host.Group) {
	switch {
	case r.trimTo == 0 || r.copiedTo < r.trimTo || r.copies != nil || r.indexed < r.copiesEnd:
	case r.log.LogStart() >= r.trimTo || !r.log.StartsSegment(r.trimTo): // segments can be merged
		r.trimTo = 0
	case h.Now() < r.proposeAt:
	case tier.SettingsOf(h.Catalog()).Enabled() && r.log.TieredEnd() < r.copiesEnd:
		if r.log.ClosedEnd() < r.copiesEnd {
			r.proposeAt = h.Now().Add(pollEvery)
			r.log.Roll()
		}
	default:
		r.proposeAt = h.Now().Add(pollEvery)
		r.log.Trim(r.trimTo)
	}
}
