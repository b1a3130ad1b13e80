package tier

import "github.com/tapedeck/tapedeck/core/internal/audit"

// Audit checks the accounting and the limits of downloads and uploads.
func (s *Service) Audit(a *audit.Report) {
	c := &s.cache
	blocksOf := func(e *entry) int { return len(e.blocks) }
	bytes := audit.Sum(c.loading, func(e *entry) int { return e.size })
	blocks := audit.Sum(c.loading, blocksOf) + audit.Sum(c.queue, blocksOf)
	a.Equal("bytes being downloaded", c.loadingBytes, bytes)
	for at := c.lru.Front(); at != nil; at = at.Next() {
		e := at.Value.(*entry)
		a.Require("no read waits for a finished download", len(e.waiters) == 0)
		bytes, blocks = bytes+e.size, blocks+len(e.blocks)
	}
	a.Equal("object cache bytes", s.Stats.CacheBytes, bytes)
	a.Equal("object cache blocks", len(c.entries), blocks)
	if len(c.loading)+c.lru.Len() > 1 {
		a.AtMost("object cache bytes", bytes, s.CacheBytes)
	}
	a.AtMost("downloads", len(c.loading), maxDownloads)
	a.AtMost("queued downloads", len(c.queue), maxQueued)
	a.Require("downloads wait only for other downloads", len(c.queue) == 0 || len(c.loading) > 0)
	streams := 0
	for _, list := range s.streams.byGroup { // order: see audit.Report
		a.AtMost("read-ahead streams of a partition", len(list), maxGroupStreams)
		streams += len(list)
	}
	a.Equal("read-ahead streams", s.streams.count, streams)
	s.uploads.Audit(a, "uploads", maxUploads)
	a.Pending("downloads", len(c.loading))
	a.Pending("object store requests", len(s.jobs))
}

// Audit checks a set of total slots.
func (s *Slots) Audit(a *audit.Report, what string, total int) {
	a.AtMost(what, total-s.Free, total)
	a.Require("a slot is released once", s.Free <= total)
	a.Require("no task waits for a free slot", s.Free <= 0 || len(s.waiting) == 0)
	a.Pending(what, total-s.Free)
}

// Audit checks that the objects cover their offsets without gaps or overlaps.
func (l *Log) Audit(a *audit.Report) {
	if l.Empty() {
		return
	}
	first := &l.Refs[0]
	a.Require("a log starts in its first object", first.Base <= l.Start && l.Start < first.End && l.Skipped < first.Bytes)
	for i := range l.Refs {
		r := &l.Refs[i]
		a.Require("an object holds offsets", r.Base < r.End)
		a.AtMost("levels of pages", int(r.Level), maxLevel)
		if i > 0 {
			a.Require("each object continues the previous one", l.Refs[i-1].End == r.Base)
			a.Require("levels of pages never rise along a log", l.Refs[i-1].Level >= r.Level)
		}
	}
}
