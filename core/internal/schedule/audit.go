package schedule

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file checks the invariants in doc.go. Those about a release or a trim are checked when it is
// proposed, and a violation stays until the next audit of this leadership.

// Audit checks the Releaser's invariants, counters and limits.
func (r *Releaser) Audit(a *audit.Report) {
	a.Require(r.violation, r.violation == "")
	records := r.window.records
	a.Equal("bytes of loaded scheduled messages", r.window.bytes,
		audit.Sum(records, func(r Record) int { return r.size() }))
	for i := 1; i < len(records); i++ {
		a.Require("loaded scheduled messages are sorted", records[i-1].key().before(records[i].key()))
	}
	a.AtMost("bytes of loaded scheduled messages", r.window.bytes, r.windowLimit())
	a.Require("loaded scheduled messages count toward the node's limit", r.sharing || len(records) == 0)
	r.auditChunks(a)
	a.Pending("a scan of scheduled messages", audit.Count(r.pass != nil))
	a.Pending("a compaction of scheduled messages", audit.Count(r.trimTo != 0))
}

func (r *Releaser) auditChunks(a *audit.Report) {
	for i := range r.chunks {
		c, end := &r.chunks[i], r.indexed
		if i+1 < len(r.chunks) {
			end = r.chunks[i+1].from
		}
		a.Require("chunks cover the indexed scheduled messages", c.from < c.to && c.to == end)
		a.Require("no unloaded scheduled message sorts before Releaser.unloaded", !c.earliest.before(r.unloaded))
	}
	a.Require("scheduled messages are trimmed only after they are indexed", r.log.LogStart() <= r.indexed)
	if len(r.chunks) > 0 {
		a.Require("chunks begin with the log of scheduled messages", r.chunks[0].from <= r.log.LogStart())
	}
}

// require records the first violation of an invariant.
func (r *Releaser) require(invariant string, holds bool) {
	if !holds && r.violation == "" {
		r.violation = invariant
	}
}

// checkRelease checks the last message of a release. The others sort before it.
func (r *Releaser) checkRelease(h group.Host, last key) {
	now, known := h.ClusterTime()
	r.require("a scheduled message is released only when it is due", known && last.due <= now)
	for i := range r.chunks {
		r.require("scheduled messages are released in order", last.before(r.chunks[i].earliest))
	}
}

// checkTrim checks that the pending messages below an offset have copies that a restore can find.
func (r *Releaser) checkTrim(before model.Offset, hasStore bool) {
	r.require("scheduled messages are not trimmed while some are lost", !r.mayHaveLost())
	if hasStore {
		r.require("scheduled messages are trimmed only after the upload of their copies",
			r.copiesEnd <= r.log.TieredEnd())
	}
	if r.insideChunk() {
		return // the IDs of that chunk are incomplete
	}
	lowestKept := before
	for _, c := range r.chunks[r.chunkAt(before):] {
		if c.ids.from < c.ids.to {
			lowestKept = min(lowestKept, c.ids.from)
		}
	}
	r.require("the oldest pending scheduled message keeps a record", r.log.Outbox().Open.Count(0, lowestKept) == 0)
}
