package compaction

import (
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks the index of a log that ends at next.
func (x *Index) Audit(a *audit.Report, next model.Offset) {
	from := x.Start
	for i := range x.Chunks {
		c := &x.Chunks[i]
		a.Require("chunks ascend within the log", from < c.End && c.End <= next)
		a.Require("a chunk's position counts as used", c.Position < x.Unused)
		a.Require("a chunk's first tombstone is before its end", c.Tombstone <= c.End)
		a.Require("append times ascend along the chunks",
			c.FirstTime <= c.LastTime && (i == 0 || x.Chunks[i-1].LastTime <= c.LastTime))
		from = c.End
	}
	a.AtMost("compaction marks", len(x.marks), maxMarks)
	for i, m := range x.marks {
		// Their times need not ascend, because a restore sets the age clock back to the last message.
		a.Require("compaction marks ascend", i == 0 || x.marks[i-1].end < m.end)
		// A mark beyond the chunks would start the retention of tombstones that are not compacted yet.
		a.Require("only compacted offsets are marked", len(x.Chunks) == 0 || m.end <= x.End())
	}
}

// Audit checks the running pass and reports the work in progress.
func (c *Compactor) Audit(a *audit.Report) {
	a.Pending("compactions", audit.Count(c.pass != nil, c.deleting.asked, c.evicting.asked))
	a.AtMost("compactions of a node", *c.h.Compactions(), maxPasses)
	x := c.log.Index()
	a.Require("no chunk of the index is deleted", max(c.deleted, c.deleting.below) <= x.FirstPosition())
	p := c.pass
	if p == nil {
		return
	}
	a.Compactions += audit.Count(p.hasSlot)
	a.AtMost("keys of a compaction", p.out.keys.keys, c.cfg.MaxKeys)
	a.Require("only tombstones that were compacted before expire", len(x.Chunks) == 0 || p.out.horizon <= x.End())
	unused := x.Unused
	for i := range p.step.Chunks {
		position := p.step.Chunks[i].Position
		a.Require("a new chunk's position is above all earlier ones", position >= unused)
		unused = position + 1
	}
}
