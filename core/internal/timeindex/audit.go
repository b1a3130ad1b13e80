package timeindex

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks the index of a log with the offsets [start, next).
func (x *Index) Audit(a *audit.Report, start, next model.Offset) {
	a.Require("the spans of the time index ascend", Valid(x.Spans))
	a.AtMost("spans of the time index", len(x.Spans), maxSpans)
	if n := len(x.Spans); n > 0 {
		a.Require("the time index lies within the log", start <= x.Spans[0].From && x.Spans[n-1].To <= next)
	}
}

// Audit checks the limit of reads, and reports the lookups in progress.
func (s *Service) Audit(a *audit.Report) {
	a.AtMost("reads of lookups by timestamp", len(s.reading), maxReads)
	a.Require("lookups wait only for other lookups", len(s.waiting) == 0 || len(s.reading) == maxReads)
	for _, l := range slices.Concat(s.reading, s.waiting) {
		a.Require("only open requests have lookups", !l.Host.Ended())
	}
	for _, l := range s.waiting {
		a.Require("a waiting lookup has a timer", s.Next() <= l.Deadline)
	}
	a.Pending("lookups by timestamp", len(s.reading)+len(s.waiting))
}
