package partition

import (
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file tells the compactor the age of the messages that are not compacted yet, in both tiers.

// lagPages holds the pages whose objects are on both sides of the minimum compaction lag: one for each level.
type lagPages struct {
	tier.Task
	byLevel map[uint8]openPage
}

type openPage struct {
	hash uint64
	refs []tier.Ref
}

func (l compactedLog) AgedAt(o model.Offset) model.Wall {
	s := &l.m.st
	if o >= s.localStart() {
		return s.segmentOf(o).LastAged
	}
	return s.evictedAged(o)
}

// evictedAged returns the age clock at an evicted offset, or a later value.
func (s *state) evictedAged(o model.Offset) model.Wall {
	aged := s.clock.Aged
	if first := &s.segments[0]; first.Bytes > 0 {
		aged = first.LastAged // a page can end much later
	}
	refs := s.remote.Refs
	if i := sort.Search(len(refs), func(i int) bool { return refs[i].End > o }); i < len(refs) {
		aged = min(aged, refs[i].LastAged)
	}
	return aged
}

// backlogScan sums up a log's segments or objects in order, until one is too young or ends above the limit.
type backlogScan struct {
	compaction.Backlog
	log    compactedLog
	now    ages
	minAge time.Duration
	limit  model.Offset
}

func (l compactedLog) Backlog(minAge time.Duration, limit model.Offset) compaction.Backlog {
	s := &l.m.st
	scan := backlogScan{log: l, now: l.m.lead.ages(l.h), minAge: minAge, limit: min(limit, s.active().Base)}
	if s.evictedBytes > 0 {
		age := scan.now.of(s.evictedAged(s.localStart()-1), s.evictedTime)
		addedAll := scan.add(s.localStart(), s.evictedBytes, s.remote.StartTime, age)
		if !addedAll {
			// With steady writes, the last evicted message never gets much older than the local retention.
			scan.addObjects(s.remote.Refs)
			return scan.Backlog
		}
	}
	for i, g := range s.segments[:len(s.segments)-1] {
		added := scan.add(s.segments[i+1].Base, g.Bytes, g.FirstTime, scan.now.of(g.LastAged, g.LastTime))
		if !added {
			break
		}
	}
	return scan.Backlog
}

// add reports whether the scan goes on after the messages below end. age is that of the last one.
func (b *backlogScan) add(end model.Offset, bytes uint64, firstTime model.Wall, age time.Duration) bool {
	if end <= b.log.m.st.obsoleteBelow() {
		return true
	}
	if end > b.limit || age < b.minAge {
		return false
	}
	b.End = end
	b.Bytes += bytes
	b.Age = max(b.Age, time.Duration(b.now.Time-firstTime))
	return true
}

func (b *backlogScan) addObjects(refs []tier.Ref) {
	for _, r := range refs {
		age := b.now.of(r.LastAged, r.LastTime)
		added := b.add(r.End, r.Bytes, r.FirstTime, age)
		if added {
			continue
		}
		startsOld := time.Duration(b.now.Time-r.FirstTime) >= b.minAge
		if r.Level > 0 && startsOld && age < b.minAge {
			b.addPage(r)
		}
		return
	}
}

// addPage adds a page's objects. If the page is not in memory, it reads it and then wakes the compactor.
func (b *backlogScan) addPage(page tier.Ref) {
	m, store := b.log.m, b.log.h.Tier()
	lead := m.lead
	pages := &lead.lagPages
	if open, ok := pages.byLevel[page.Level]; ok && open.hash == page.Hash {
		b.addObjects(open.refs)
		return
	}
	switch {
	case store == nil:
		b.Err = tier.ErrNotConfigured
		return
	case store.Problem() != nil:
		b.Err = store.Problem()
	default:
		b.Err = pages.Err
	}
	if !pages.Due(store) {
		return
	}
	pages.Running = true
	store.ReadPage(m.cfg.Group, page, func(refs []tier.Ref, err error) {
		pages.Finish(store, m.cfg.Group, err)
		if err == nil {
			pages.byLevel[page.Level] = openPage{page.Hash, refs}
		}
		if m.lead == lead {
			b.log.Wake()
		}
	})
}
