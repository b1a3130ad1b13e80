package partition

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks the partition's counters, indexes and limits.
func (m *Machine) Audit(a *audit.Report) {
	cached := m.hot.live()
	a.Equal("bytes of cached batches", m.hot.bytes, audit.Sum(cached, func(v batch.View) int { return len(v) }))
	if len(cached) > 1 {
		a.AtMost("bytes of cached batches", m.hot.bytes, m.cfg.Limits.HotBytes)
		a.Require("the cache ends at the high watermark", cached[len(cached)-1].Next() == m.st.next)
	}
	a.Equal("bytes of segments", int(m.st.bytes), audit.Sum(m.st.segments, func(s Segment) int { return int(s.Bytes) }))
	appends, reads := m.Waiting()
	a.HeldCalls += appends + reads
	m.auditReaders(a)
	m.st.audit(a)
	m.st.producers.audit(a)
	m.auditIDs(a)
	if l := m.lead; l != nil {
		l.audit(a)
		if l.transfers.audit(a); l.compactor != nil {
			l.compactor.Audit(a)
		}
		if sender := l.transfers.sender; sender != nil {
			sender.Audit(a, &m.st.outbox)
		}
		m.auditTimers(a)
		a.AtMost("waiting publishes", l.waiting, m.cfg.Limits.Waiting)
		a.Require("a leader without proposals is at the applied offset", len(l.live()) > 0 || l.next == m.st.next)
	}
}

func (s *state) audit(a *audit.Report) {
	s.remote.Audit(a)
	s.compacted.Audit(a, s.next)
	s.times.Audit(a, s.readStart(), s.next)
	s.outbox.Audit(a, s.next)
	bounds := []model.Offset{s.logStart(), s.localStart(), s.tieredEnd(), s.next}
	a.Require("the tiers lie in order", slices.IsSorted(bounds))
	a.Require("readers start within the log", s.readStart() <= s.next)
	a.Require("the log time is not before the last append", s.lastAppend <= s.clock.Time)
	for i := range s.segments {
		g, end := &s.segments[i], s.next
		if i+1 < len(s.segments) {
			end = s.segments[i+1].Base
			a.Require("a closed segment holds a batch", g.Base < end)
		}
		a.Require("a segment has bytes if and only if it has offsets", g.Base <= end && (g.Bytes == 0) == (g.Base == end))
		if g.Bytes > 0 {
			a.Require("append times ascend along the segments",
				g.FirstTime <= g.LastTime && (i == 0 || s.segments[i-1].LastTime <= g.FirstTime))
		}
	}
}

// auditTimers checks that a leader's periodic work goes on without further requests.
func (m *Machine) auditTimers(a *audit.Report) {
	l := m.lead
	a.Deadline("a transfer", l.transfers.at, 0)
	a.Deadline("compaction", l.compactAt, 0)
	a.Deadline("retention", l.tendAt, 0)
	canExpire := len(m.st.segments) > 1 || m.st.activeBytes() > 0 || len(m.st.compacted.Chunks) > 0
	// A roll that is proposed clears the time, and its apply sets it again.
	if canExpire && m.st.settings.version != 0 && len(l.live()) == 0 {
		a.Require("a leader with messages applies retention within tendMax", l.tendAt <= a.Now().Add(tendMax))
	}
}

func (m *Machine) auditIDs(a *audit.Report) {
	t := &m.st.ids
	a.Equal("message IDs", t.count, audit.Sum(t.spans, func(g idSpan) int { return g.len() }))
	a.Equal("weight of receipts", t.receiptWeight, audit.Sum(t.receipts, func(r receipt) int { return r.weight() }))
	a.AtMost("weight of receipts", t.receiptWeight, maxReceiptWeight)
	if l := m.lead; l != nil && len(l.live()) == 0 {
		a.Require("a leader with message IDs expires them within tendMax", t.count == 0 || l.tendAt <= a.Now().Add(tendMax))
		if l.ids.isComplete {
			a.Equal("indexed message IDs", len(l.ids.offsets), t.count)
		}
	}
}

func (m *Machine) auditReaders(a *audit.Report) {
	var parked, refusedBytes int
	for _, r := range m.readers { // order: see audit.Report
		parked += audit.Count(r.stage == stageParked)
		if r.append != nil {
			refusedBytes += len(r.append.Batch)
		}
	}
	for _, r := range m.stored { // order: see audit.Report
		a.Require("only open reads wait for the disk", m.readers[r.ref] == r)
	}
	a.Equal("reads at the high watermark", len(m.parked), parked)
	a.Equal("bytes of batches to refuse", m.doubted, refusedBytes)
	a.AtMost("bytes of batches to refuse", refusedBytes, maxEarlyBytes)
	a.AtMost("reads of a partition", len(m.readers), m.cfg.Limits.Waiting)
	a.Pending("partition reads", len(m.readers))
}

func (t *producers) audit(a *audit.Report) {
	var previous *producer
	linked := 0
	for p := t.oldest; p != nil && linked <= len(t.byID); previous, p = p, p.newer {
		a.Require("producers are linked by last use", p.older == previous && (previous == nil || previous.last <= p.last))
		a.AtMost("batches tracked for a producer", len(p.ring), model.ProducerMemory)
		linked++
	}
	a.Require("the producer list ends with the newest", t.newest == previous)
	a.Equal("producers", len(t.byID), linked)
	a.AtMost("fences of expired producers", t.fences.count, maxFences)
	for _, list := range []*packed{&t.idle, &t.fences} {
		a.Equal("packed producers", list.count, audit.Sum(list.blocks, func(b block) int { return len(b.entries) }))
		for _, b := range list.blocks {
			a.Equal("bytes of packed producers", len(b.data), audit.Sum(b.entries, func(e packedEntry) int { return e.size }))
			a.Require("an active producer is not packed",
				!slices.ContainsFunc(b.entries, func(e packedEntry) bool { return t.byID[e.id] != nil }))
		}
	}
}

// Contents returns the producers and the fences in order, for the simulator's check of snapshots.
func (t *producers) Contents() any {
	list, fences := t.idle.unpacked(), t.fences.unpacked()
	for p := t.oldest; p != nil; p = p.newer {
		plain := *p
		plain.ring = slices.Concat(p.ring[p.head:], p.ring[:p.head])
		plain.head, plain.older, plain.newer = 0, nil, nil
		list = append(list, plain)
	}
	return [][]producer{list, fences}
}

func (l *packed) unpacked() (list []producer) {
	for _, b := range l.blocks {
		for _, e := range b.entries {
			list = append(list, *l.get(e.id))
		}
	}
	return list
}

func (l *leader) audit(a *audit.Report) {
	var waiting, idempotent, tracked, fresh int
	for _, p := range l.live() {
		waiting += audit.Sum(p.refs, func(ref group.Ref) int { return audit.Count(ref != nobody) })
		idempotent += audit.Count(p.producer != 0)
	}
	for _, p := range l.ahead { // order: see audit.Report
		a.Require("only producers with proposals are tracked", p.count >= max(1, len(p.batches)))
		tracked, fresh = tracked+p.count, fresh+audit.Count(p.fresh)
	}
	a.Equal("waiting publishes", l.waiting, waiting)
	a.Equal("proposals of producers", tracked, idempotent)
	a.Equal("new producers", l.fresh, fresh)
	a.Equal("bytes of early batches", l.earlyBytes, audit.Sum(l.early, func(e early) int { return len(e.view) }))
	a.AtMost("early batches", len(l.early), maxAllEarly)
	a.AtMost("bytes of early batches", l.earlyBytes, maxEarlyBytes)
	flags := audit.Count(l.broken, l.trimming, l.expiring, l.shortening, l.ids.forgetting)
	a.AwaitsEntry("a partition's leader", len(l.live())+flags+len(l.forgetting) > 0)
	a.AwaitsEntry("a transfer", len(l.transfers.proposed) > 0 || l.transfers.reserved || l.transfers.sentAll)
	a.Pending("partition proposals", len(l.live())+len(l.early)+flags)
}
