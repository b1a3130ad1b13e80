package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/probe"
)

// recent bounds what all groups together keep in memory of what they have applied:
// log entries for followers a little behind, and a partition's batches for readers
// at its end. Each group has limits of its own; without a common one memory would
// grow with the number of partitions.
//
// When it is too much, the groups take turns. At its turn a group forgets what it
// kept already when it began to wait for it. So the oldest goes first, whoever has
// it; a group that takes nothing new soon keeps nothing; and what was just applied
// stays for a whole round, so that no follower needs a snapshot for being a step behind.
//
// Invariants: after a step bytes is at most Limits.RecentBytes; each group that keeps
// something is in turns, once. A turn that finds nothing to forget comes after the
// group's own limits did, so a step's work is constant on average.
type recent struct {
	*env
	bytes int
	turns []*member
}

// memory is one group's part in recent.
type memory struct {
	bytes   int // as counted in the sum
	waiting bool
	// The end of the group's log when it began to wait, as index and as offset.
	index  uint64
	offset model.Offset
}

// recentBytes is what the group keeps. A partition's batches are the very bytes of
// its log's entries, and both reach back from the log's end: the longer counts.
func (m *member) recentBytes() int {
	if p, ok := m.machine.(*partition.Machine); ok {
		return max(m.r.KeptBytes(), p.HotBytes())
	}
	return m.r.KeptBytes()
}

// recount follows what a group has applied or forgotten.
func (r *recent) recount(m *member) {
	bytes := m.recentBytes()
	r.bytes += bytes - m.recent.bytes
	m.recent.bytes = bytes
	if bytes == 0 || m.recent.waiting {
		return
	}
	m.recent.waiting, m.recent.index = true, m.r.Applied()
	if p, ok := m.machine.(*partition.Machine); ok {
		m.recent.offset = p.Next()
	}
	r.turns = append(r.turns, m)
}

// forgetOldest brings the sum within its limit.
func (r *recent) forgetOldest() {
	for r.bytes > r.cfg.Limits.RecentBytes {
		r.cfg.Probe.Hit(probe.RecentForgotten)
		m := takeNext(&r.turns, false)
		m.recent.waiting = false
		m.r.Forget(m.recent.index)
		if p, ok := m.machine.(*partition.Machine); ok {
			p.Forget(m.recent.offset)
		}
		r.recount(m)
	}
}

// end takes out a group whose replica here ends.
func (r *recent) end(m *member) {
	r.bytes -= m.recent.bytes
	r.turns = slices.DeleteFunc(r.turns, func(x *member) bool { return x == m })
}

// RecentBytes is what the groups keep in memory of what they have applied, added up
// afresh.
func (s *Shard) RecentBytes() (sum int) {
	for _, m := range s.members {
		sum += m.recentBytes()
	}
	return sum
}
