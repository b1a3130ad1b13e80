package partition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// importLog serves ImportLog. The caller retries until the command has been applied.
func (m *Machine) importLog(h group.Host, ref group.Ref, req *call.ImportLog) {
	if m.lead == nil {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	if m.st.next > 0 || req.Manifest == nil {
		h.Reply(ref, &call.ImportLog{Manifest: m.BackupState()}, nil)
		return
	}
	c := command{kind: cmdImport}
	if err := wire.Decode(req.Manifest, &c.backup); err != nil {
		h.Reply(ref, nil, model.Invalid("manifest", "%v", err))
		return
	}
	if err := cmp.Or(m.importOutbox(h, &c), importTimes(&c)); err != nil {
		h.Reply(ref, nil, model.Invalid("manifest", "%v", err))
		return
	}
	if m.propose(h, nobody, c) != nil {
		m.lead.broken = true // the leader's view is rebuilt from the imported state
	}
	h.Reply(ref, nil, unavailable("the partition is being restored"))
}

// importOutbox adapts the outbox of an import command to the restored log.
func (m *Machine) importOutbox(h group.Host, c *command) error {
	var restored outbox.State
	if c.backup.DeletedBelow > 0 {
		c.kind = cmdImportOutbox
	}
	if encoded := c.backup.Compacted.Index; len(encoded) > 0 {
		var x compaction.Index
		if err := wire.Decode(encoded, &x); err != nil {
			return err
		}
		if c.kind = cmdImportOutbox; x.End() > c.backup.End { // it was compacted before the cluster had a store
			c.backup.Log, c.backup.End = tier.Log{}, x.End()
		}
	}
	t, ok := h.Catalog().TopicByID(m.cfg.Topic)
	isStaging := ok && t.IsStaging()
	if len(c.backup.Outbox) > 0 {
		if err := wire.Decode(c.backup.Outbox, &restored); err != nil {
			return err
		}
		restored.Restored(c.backup.End)
		// A compaction's copies can name messages beyond the backup's end. Such a copy would block all releases, or take
		// the ID of a new message. The other originals are not trimmed yet.
		isRelease := func(o call.Outgoing) bool { return o.Topic != m.cfg.Topic }
		if isStaging && !slices.ContainsFunc(restored.Batches, isRelease) {
			restored.Batches = nil
		}
	} else if isStaging {
		restored.Open.CloseBelow(c.backup.Log.Start) // a manifest that was rebuilt from the objects
	}
	if c.backup.Outbox = nil; restored.Used() {
		c.kind, c.backup.Outbox = cmdImportOutbox, wire.Encode(&restored)
	}
	return nil
}

// importTimes adapts an import command to the backup's time index.
func importTimes(c *command) error {
	if len(c.backup.Times) == 0 {
		c.backup.Times = nil
		return nil
	}
	c.kind = cmdImportTimes
	return wire.Decode(c.backup.Times, &timeindex.Index{})
}

// applyImport makes a backup the evicted part of an empty partition.
func (m *Machine) applyImport(h group.Host, b *tier.Backup) {
	s := &m.st
	if s.next > 0 {
		return
	}
	if s.deletedBelow = b.DeletedBelow; len(b.Outbox) > 0 {
		if err := wire.Decode(b.Outbox, &s.outbox); err != nil {
			panic(fmt.Sprintf("partition group %d cannot import its outbox: %v", m.cfg.Group, err))
		}
	}
	if len(b.Compacted.Index) > 0 {
		if err := wire.Decode(b.Compacted.Index, &s.compacted); err != nil {
			panic(fmt.Sprintf("partition group %d cannot import its chunks: %v", m.cfg.Group, err))
		}
	}
	if n := len(s.compacted.Chunks); n > 0 {
		last := s.compacted.Chunks[n-1]
		s.lastAppend, s.clock.Time, s.clock.Aged = last.LastTime, max(s.clock.Time, last.LastTime), last.LastAged
	}
	s.next, s.remote, s.evictedBytes = b.End, b.Log, b.Log.Bytes()
	if !b.Log.Empty() {
		// The age clock resumes at the last message, so an old backup does not expire on arrival.
		last := b.Log.Refs[len(b.Log.Refs)-1]
		s.lastAppend, s.evictedTime = last.LastTime, last.LastTime
		s.clock.Time, s.clock.Aged = max(s.clock.Time, last.LastTime), last.LastAged
	}
	s.segments = []Segment{{Base: b.End, Created: s.clock.Time}}
	if len(b.Times) > 0 {
		var times timeindex.Index
		if err := wire.Decode(b.Times, &times); err != nil {
			panic(fmt.Sprintf("partition group %d cannot import its time index: %v", m.cfg.Group, err))
		}
		s.times.Set(times.Spans, s.readStart(), s.next)
	}
	h.SegmentSkip(b.End)
}
