package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/compaction to the partition.

// CompactedEnd returns the offset below which the log is compacted, or 0.
func (m *Machine) CompactedEnd() model.Offset { return m.st.compacted.End() }

// Chunks returns the chunks of the compacted messages, and the first offset that readers get.
func (m *Machine) Chunks() ([]compaction.Chunk, model.Offset) {
	return m.st.compacted.Chunks, m.st.readStart()
}

// CompactionStatus returns nil unless this replica leads a partition of a topic that was ever compacted.
func (m *Machine) CompactionStatus() *call.CompactionStatus {
	if m.lead == nil || m.lead.compactor == nil {
		return nil
	}
	return m.lead.compactor.Status()
}

// LeadsCompaction reports whether this replica leads a partition that frees space by copying the
// messages that survive: a compacted one, or the log of scheduled messages.
func (m *Machine) LeadsCompaction() bool {
	return m.lead != nil && (m.lead.compactor != nil || m.lead.transfers.releaser != nil)
}

// SetDiskPressure says how far low disks restrict the partition, and reports whether that started any work.
// While they do, it frees all the space that it can. The caller has checked LeadsCompaction.
func (m *Machine) SetDiskPressure(h group.Host, pressure diskspace.Pressure) bool {
	l := m.lead
	full := pressure != diskspace.NoPressure
	topic, ok := h.Catalog().TopicByID(m.cfg.Topic)
	copies := ok && (topic.Cleanup.Compacts() || topic.IsStaging())
	// Without publishes, the open segment would close only at its age limit.
	rolls := full && copies && l.activeBytes > 0
	if rolls {
		m.proposeRoll(h)
	}
	if releaser := l.transfers.releaser; releaser != nil {
		changed := releaser.SetDiskPressure(pressure)
		return rolls || changed
	}
	changed := l.compactor.SetDisksFull(full)
	if changed {
		m.wakeCompactor(h)
	}
	return rolls || changed
}

// obsoleteBelow is the offset below which no reader needs segments or objects.
func (s *state) obsoleteBelow() model.Offset { return max(s.deletedBelow, s.compacted.End()) }

// trimCompacted follows a deletion. Retention that has passed the chunks deletes them too.
func (s *state) trimCompacted() {
	if len(s.compacted.Chunks) > 0 && s.logStart() > s.compacted.End() {
		s.deletedBelow = max(s.deletedBelow, s.logStart())
	}
	s.compacted.Trim(s.deletedBelow)
}

func (m *Machine) applyCompacted(step *compaction.Step) {
	s := &m.st
	s.deletedBelow = s.readStart() // the step may begin below it
	fits := s.compacted.Apply(step, s.deletedBelow, s.next, s.clock.Aged)
	if m.lead != nil && m.lead.compactor != nil {
		m.lead.compactor.Applied(fits)
	}
}

// expiredChunks returns the end of the chunks that retention deletes, or 0.
func (s *state) expiredChunks(aged model.Wall) (end model.Offset) {
	if s.settings.version == 0 || len(s.compacted.Chunks) == 0 {
		return 0
	}
	left, limit := s.compacted.Bytes()+s.uncompactedBytes(), s.settings.retentionBytes
	for _, c := range s.compacted.Chunks {
		if left -= c.Bytes; c.LastAged > minus(aged, s.settings.retentionTime) && (limit == 0 || left < limit) {
			break
		}
		end = c.End
	}
	return end
}

// uncompactedBytes is at most the size of the messages after the chunks. Segments and objects stay for a while
// after compaction has replaced them. If they counted, retention would delete the chunks to make room for them.
func (s *state) uncompactedBytes() (bytes uint64) {
	end := s.compacted.End()
	if s.logStart() >= end {
		return s.totalBytes()
	}
	for _, g := range s.segments {
		if g.Base >= end {
			bytes += g.Bytes
		}
	}
	return bytes
}

// wakeCompactor follows a command, or a change of the leadership or the catalog.
func (m *Machine) wakeCompactor(h group.Host) {
	l := m.lead
	if l == nil {
		return
	}
	if l.compactor == nil {
		if _, ok := model.ChunkGroup(h.Catalog(), m.cfg.Topic, m.cfg.Partition); !ok {
			return
		}
		l.lagPages.byLevel = map[uint8]openPage{}
		limits := &m.cfg.Limits
		l.compactor = compaction.New(compaction.Config{Group: m.cfg.Group, Topic: m.cfg.Topic, Partition: m.cfg.Partition,
			Unpack: m.cfg.Unpack, Pack: m.cfg.Pack, StepBytes: int(limits.SegmentBytes), MaxKeys: limits.CompactionKeys,
			Rate: limits.CompactionRate, FreeLow: limits.FreeLow}, h, compactedLog{m, h})
	}
	if t, ok := h.Catalog().TopicByID(m.cfg.Topic); ok && t.Cleanup.Compacts() {
		// A segment waits until its last message has the minimum lag, which must leave time to meet the maximum.
		age := max(t.Cleanup.MaxLag-t.Cleanup.MinLag, t.Cleanup.MaxLag/8)
		if age != l.lagRoll {
			l.lagRoll, l.tendAt = age, h.Now()
		}
	}
	l.compactAt = h.Now()
	m.wake(h, l.compactAt)
}

func (m *Machine) handleCompaction(h group.Host, ref group.Ref, req call.Request) {
	_, rolls := req.(*call.RollSegment)
	eviction, evicts := req.(*call.EvictChunks)
	switch status := m.CompactionStatus(); {
	case m.lead == nil:
		h.Reply(ref, nil, h.NotLeader())
	case rolls:
		if m.lead.activeBytes > 0 {
			m.proposeRoll(h)
		}
		h.Reply(ref, &call.Done{}, nil)
	case evicts:
		m.lead.tier.evictBelow = eviction.Before
		m.MaintainTier(h)
		h.Reply(ref, &call.Done{}, nil)
	case status == nil:
		h.Reply(ref, nil, unavailable("the partition's leader does not know yet that the topic is compacted"))
	default:
		h.Reply(ref, status, nil)
	}
}

// compactedLog implements compaction.Log.
type compactedLog struct {
	m *Machine
	h group.Host
}

func (l compactedLog) Index() *compaction.Index { return &l.m.st.compacted }
func (l compactedLog) Start() model.Offset      { return l.m.st.readStart() }
func (l compactedLog) Aged() model.Wall         { return l.m.lead.ages(l.h).Aged }
func (l compactedLog) Time() model.Wall         { return l.m.lead.ages(l.h).Time }
func (l compactedLog) Wake()                    { l.m.wakeCompactor(l.h) }

func (l compactedLog) Propose(s *compaction.Step) bool {
	return l.m.propose(l.h, nobody, command{kind: cmdCompacted, step: *s}) != nil
}

func (l compactedLog) ProposeMark(mark compaction.Mark) bool {
	return l.m.propose(l.h, nobody, command{kind: cmdMarkCompacted, mark: mark}) != nil
}

// compacts reports whether reads need the leader. A replica that lags could return a message whose
// tombstone the others have removed.
func (m *Machine) compacts(h group.Host) bool {
	t, ok := h.Catalog().TopicByID(m.cfg.Topic)
	return ok && t.Cleanup.Compacts() || len(m.st.compacted.Chunks) > 0
}

// inChunk reports whether a reader's next message is compacted.
func (m *Machine) inChunk(r *reader) bool {
	if r.locate != nil && r.locate.Where.Kind == model.StartTime {
		_, _, ok := m.st.compacted.AtTime(r.locate.Where.Time)
		return ok
	}
	return !r.deleted && r.offset < m.st.compacted.End()
}

// readChunk serves a Read or Locate from a chunk, starting at an offset in it.
func (m *Machine) readChunk(h group.Host, r *reader, chunk compaction.Chunk, from model.Offset) {
	group, ok := model.ChunkGroup(h.Catalog(), m.cfg.Topic, m.cfg.Partition)
	if !ok {
		m.finish(h, r, nil, unavailable("the compacted messages are not in this node's catalog"))
		return
	}
	h.AskThen(group, &call.Read{Offset: chunk.Position, MaxBytes: 1}, func(resp call.Response, err *model.Error) {
		var views []batch.View
		var lost error
		serve := func() { m.serveChunk(h, r, chunk, from, views, lost, err) }
		if err != nil || m.readers[r.ref] != r {
			serve()
			return
		}
		stored, unpack := resp.(*call.ReadResult), m.cfg.Unpack
		decode := func() { views, lost = chunk.Batches(stored, from, unpack) }
		// A plain chunk is served at once, unless the step has used its budget.
		job := &work.Job{Held: len(stored.Run), Inline: true, Run: decode, Done: serve}
		if v, err := batch.ParseHeader(stored.Run); err == nil && v.Compression() != batch.None {
			job.Bytes, job.Inline = v.ExpandedSize(), false
		}
		m.submit(h, r, job)
	})
}

// serveChunk continues a read with a chunk's batches, the reason that they are lost, or the error of reading them.
func (m *Machine) serveChunk(h group.Host, r *reader, chunk compaction.Chunk, from model.Offset, views []batch.View,
	lost error, err *model.Error) {
	switch {
	case m.readers[r.ref] != r:
	case from >= m.st.compacted.End() || from < m.st.compacted.Start || m.st.chunkAt(from) != chunk.Position:
		m.restart(h, r)
	case r.locate != nil && r.locate.Where.Kind != model.StartTime && len(views) == 0:
		m.located(h, r, r.offset, chunk.FirstTime) // a lag query can do with an estimate
	case lost != nil || err != nil && err.Code == model.OutOfRange:
		m.chunkLost(h, r, from, chunk)
	case err != nil:
		m.finish(h, r, nil, err)
	case r.locate != nil:
		m.placed(h, r, joinViews(views), nil)
	default:
		res := m.sparseResult(r, views)
		res.Compressed = chunk.Compressed
		m.give(h, r, res)
	}
}

// chunkLost fails a read once a quorum has confirmed the index. A newer leader may have replaced the chunk.
func (m *Machine) chunkLost(h group.Host, r *reader, from model.Offset, chunk compaction.Chunk) {
	if m.lead == nil {
		m.finish(h, r, nil, h.NotLeader())
		return
	}
	if r.lost == nil {
		r.led = true
		r.lost = model.Reasoned(model.DataLoss, model.ReasonObjectLost, 0,
			"the compacted messages between offsets %d and %d were lost in a restore or recovery, and others "+
				"before offset %d may be; to go on, delete them with Kafka's DeleteRecords",
			from, chunk.End-1, m.st.compacted.End())
		m.index(h, r)
		return
	}
	if m.lead.compactor != nil {
		m.lead.compactor.ReportLostChunk(chunk, r.lost.Message)
	}
	m.finish(h, r, nil, r.lost)
}

func (s *state) chunkAt(o model.Offset) model.Offset {
	c, _ := s.compacted.At(o)
	return c.Position
}

// restart serves a reader again, because its messages have moved.
func (m *Machine) restart(h group.Host, r *reader) {
	if r.lost = nil; r.locate != nil {
		m.place(h, r)
	} else {
		m.judge(h, r)
	}
}

// joinViews returns the run that views of batch.SplitShared end.
func joinViews(views []batch.View) []byte { return views[0][:cap(views[0])] }

// sparseResult returns the first batches within a read's limits, and the gaps before them.
func (m *Machine) sparseResult(r *reader, views []batch.View) *call.ReadResult {
	res, size, wanted := m.result(nil, r.offset), 0, r.end-r.offset
	for _, v := range views {
		if size > 0 && (wanted == 0 || size+len(v) > r.maxBytes || len(res.Filtered) == maxFilteredRanges) {
			break
		}
		if v.Base() > res.Next {
			res.Filtered = append(res.Filtered, call.Range{From: res.Next, To: v.Base()})
		}
		wanted -= min(wanted, v.Next()-max(v.Base(), res.Next))
		res.Next, size = v.Next(), size+len(v)
	}
	res.Run = joinViews(views)[:size:size]
	return res
}
