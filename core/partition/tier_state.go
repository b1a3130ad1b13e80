package partition

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The replicated state of tiered storage:
//
//	logStart <= localStart <= tieredEnd <= next
//
// Objects cover [logStart, tieredEnd), and segments cover [localStart, next). Every segment
// boundary up to tieredEnd is also an object boundary. A segment can have many objects, because the leader
// also uploads from the open one.

// LocalStart returns the first offset that replicas keep on disk.
func (m *Machine) LocalStart() model.Offset { return m.st.localStart() }

// Uploaded lists the partition's objects. The caller must not change it.
func (m *Machine) Uploaded() *tier.Log { return &m.st.remote }

// TieredEnd returns the first offset that is not in the object store, which is at least LogStart.
func (m *Machine) TieredEnd() model.Offset { return m.st.tieredEnd() }

// ClosedEnd returns the first offset of the open segment.
func (m *Machine) ClosedEnd() model.Offset { return m.st.active().Base }

// MessagesEnd returns the offset at which a complete backup ends. That leaves out a gap at the end of the log.
func (m *Machine) MessagesEnd() model.Offset {
	if m.st.activeBytes() == 0 {
		return m.st.active().Base
	}
	return m.st.next
}

// PendingUploadBytes returns the size of the closed segments that are not in the object store.
func (m *Machine) PendingUploadBytes() uint64 {
	if m.st.tieredEnd() > m.ClosedEnd() {
		return 0
	}
	return m.st.totalBytes() - m.st.remote.Bytes() - m.st.active().Bytes
}

// ObjectKeys returns the keys of the objects and pages that the replicated state lists, in offset order.
func (m *Machine) ObjectKeys() []string {
	keys := make([]string, len(m.st.remote.Refs))
	for i := range keys {
		keys[i] = m.st.remote.Refs[i].Key(m.cfg.Group)
	}
	return keys
}

func (s *state) localStart() model.Offset { return s.segments[0].Base }

func (s *state) tieredEnd() model.Offset {
	if s.remote.Empty() {
		return s.localStart()
	}
	return s.remote.End()
}

// totalBytes counts each batch once, even if both tiers have it.
func (s *state) totalBytes() uint64 { return s.evictedBytes + s.bytes }

func (m *Machine) applyTier(h group.Host, c *command) {
	s := &m.st
	switch c.kind {
	case cmdTiered:
		limit := s.active().Base
		if c.inOpenSegment {
			limit = s.next
		}
		if c.ref.Base == s.tieredEnd() && c.ref.End <= limit {
			h.Probe(probe.ObjectAdded)
			s.remote.Append(c.ref)
		}
	case cmdEvict:
		i := slices.IndexFunc(s.segments, func(g Segment) bool { return g.Base == c.offset })
		if i > 0 && c.offset <= s.tieredEnd() {
			h.Probe(probe.SegmentEvicted)
			s.evictedTime = s.segments[i-1].LastTime
			s.evictedBytes += s.dropSegments(i)
			m.hot.dropBelow(c.offset)
			h.SegmentDrop(c.offset)
		}
	case cmdPage:
		h.Probe(probe.ObjectsPaged)
		s.remote.Replace(c.ref)
	case cmdTrimEvicted:
		if s.mayCut(c.cut, s.clock.Aged) {
			h.Probe(probe.EvictedTrimmed)
			if s.evictedBytes -= c.cut.Bytes; s.evictedBytes == 0 {
				s.evictedTime = 0
			}
			s.remote.Trim(c.cut)
		}
	default:
		assert.That(false, "every kind of command that decodes has an effect")
	}
}

// bytesFrom returns the size of the batches from an offset on, if a segment or a listed object has a boundary there.
func (s *state) bytesFrom(o model.Offset) (bytes uint64, ok bool) {
	if i, isBase := s.segmentAt(o); isBase {
		for _, g := range s.segments[i:] {
			bytes += g.Bytes
		}
		return bytes, true
	}
	at := s.tieredEnd()
	bytes = s.totalBytes() - s.remote.Bytes()
	for i := len(s.remote.Refs) - 1; i >= 0 && at > o; i-- {
		at = s.remote.Refs[i].Base
		bytes += s.remote.Refs[i].Bytes
	}
	return bytes, at == o
}

// dropSegments removes the first n segments and returns their size.
func (s *state) dropSegments(n int) (bytes uint64) {
	for _, g := range s.segments[:n] {
		bytes += g.Bytes
	}
	s.bytes -= bytes
	s.segments = slices.Delete(s.segments, 0, n)
	return bytes
}

// trimSegments removes the first n segments, and everything before them, from both tiers.
func (s *state) trimSegments(n int) {
	bytes := s.evictedBytes + s.dropSegments(n)
	s.remote.Trim(tier.Cut{To: s.localStart(), Bytes: bytes, NextTime: s.segments[0].FirstTime})
	s.evictedBytes, s.evictedTime = 0, 0
}

// mayCut reports whether retention allows the removal of evicted messages.
func (s *state) mayCut(c tier.Cut, aged model.Wall) bool {
	if s.settings.version == 0 || c.From != s.logStart() || c.To > s.localStart() {
		return false
	}
	return c.To <= s.obsoleteBelow() || c.LastAged <= minus(aged, s.settings.retentionTime) ||
		s.settings.retentionBytes > 0 && s.totalBytes()-c.Bytes >= s.settings.retentionBytes
}

// codeTier encodes or decodes the fields of snapshot format 2.
func (s *state) codeTier(c *wire.Codec) {
	s.remote.Code(c)
	wire.Uint(c, &s.evictedBytes)
	wire.Int(c, &s.evictedTime)
	if !c.Decoding || c.Err != nil {
		return
	}
	if s.remote.Empty() || s.logStart() > s.localStart() || s.localStart() > s.tieredEnd() || s.tieredEnd() > s.next {
		c.Fail(fmt.Errorf("objects at [%d, %d) do not match segments at [%d, %d)",
			s.logStart(), s.tieredEnd(), s.localStart(), s.next))
	}
}

// BackupState returns the partition's manifest, or nil if it has nothing to restore.
func (m *Machine) BackupState() []byte {
	if m.st.tieredEnd() == 0 {
		return nil
	}
	b := tier.Backup{Log: m.st.remote, End: m.st.tieredEnd()}
	if x := &m.st.compacted; x.Used() {
		b.DeletedBelow = min(m.st.readStart(), max(b.End, x.End()))
		b.Compacted = tier.Compacted{Index: wire.Encode(x), Start: b.DeletedBelow, FirstPosition: x.FirstPosition(),
			EndPosition: x.Unused}
		if n := len(x.Chunks); n > 0 {
			b.Compacted.LastTime = x.Chunks[n-1].LastTime
		}
	} else if m.st.deletedBelow > m.st.logStart() {
		b.DeletedBelow = min(m.st.deletedBelow, b.End)
	}
	if m.st.outbox.Used() {
		b.Outbox = wire.Encode(&m.st.outbox)
	}
	// The spans of the open segment change with each publish, which would cause a manifest in every interval.
	if times := m.st.times.Below(min(b.End, m.ClosedEnd())); len(times.Spans) > 0 {
		b.Times = wire.Encode(times)
	}
	return wire.Encode(&b)
}
