package nodelimit

import (
	"container/list"

	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Cache bounds what all groups together keep in memory of what they have applied:
// log entries for followers a little behind, and a partition's batches for readers
// at its end. Each group has limits of its own; without a common one memory would
// grow with the number of partitions.
//
// When it is too much, the groups take turns. At its turn a group forgets what it
// kept already when it began to wait for it. So the oldest goes first, whoever has
// it; a group that takes nothing new soon keeps nothing; and what was just applied
// stays for a whole round, so that no follower needs a snapshot for being a step behind.
//
// Invariants: after Evict bytes is at most the limit; each group that keeps
// something is in turns, once. A turn that finds nothing to forget comes after the
// group's own limits did, so a step's work is constant on average.
type Cache struct {
	bytes int
	turns list.List // of *Share
}

// Cached is a group that keeps what it has applied.
type Cached interface {
	CachedBytes() int
	// LogEnd returns the end of the applied log, and Forget drops what lies before such an end.
	LogEnd() (index uint64, offset model.Offset)
	Forget(index uint64, offset model.Offset)
}

// Share is one group's part in a Cache.
type Share struct {
	Group Cached
	bytes int           // as counted in the sum
	turn  *list.Element // nil: it does not wait
	// The end of the group's log when it began to wait, as index and as offset.
	index  uint64
	offset model.Offset
}

// Recount follows what a group has applied or forgotten.
func (c *Cache) Recount(s *Share) {
	bytes := s.Group.CachedBytes()
	c.bytes += bytes - s.bytes
	if s.bytes = bytes; bytes > 0 && s.turn == nil {
		s.index, s.offset = s.Group.LogEnd()
		s.turn = c.turns.PushBack(s)
	}
}

// Evict brings the sum within a limit.
func (c *Cache) Evict(limit int, probes probe.Func) {
	for c.bytes > limit {
		probes.Hit(probe.RecentForgotten)
		s := c.turns.Remove(c.turns.Front()).(*Share)
		s.turn = nil
		s.Group.Forget(s.index, s.offset)
		c.Recount(s)
	}
}

// Remove takes out a group whose replica here ends.
func (c *Cache) Remove(s *Share) {
	c.bytes -= s.bytes
	if s.turn != nil {
		c.turns.Remove(s.turn)
		s.turn = nil
	}
}

// Audit checks the cache against the shares of all groups.
func (c *Cache) Audit(a *audit.Report, all []*Share) {
	a.Equal("cached bytes", c.bytes, audit.Sum(all, func(s *Share) int { return s.bytes }))
	a.Equal("replicas in the eviction queue", c.turns.Len(),
		audit.Sum(all, func(s *Share) int { return audit.Count(s.turn != nil) }))
}
