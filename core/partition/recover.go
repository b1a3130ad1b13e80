package partition

import (
	"cmp"
	"fmt"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A partition that has lost its quorum cannot know which offsets it has given out, and consumers keep offsets in
// places that the cluster cannot correct. It therefore continues after a gap that is larger than any loss.

const gapUnit = gaps.Unit

// Recovery is the input of Recover.
type Recovery struct {
	Manifest []byte       // the partition's newest one in the object store, or nil
	IsNewer  bool         // the manifest was written after the survivor's last entry
	Issued   model.Offset // the gap starts its count here if the log is shorter
	// EmptiedAt is where the segment files start if the replica has deleted them in order to copy others, or else 0.
	EmptiedAt model.Offset
	Committed model.Offset // the survivor's messages below it are known to be committed
}

// Recover makes a copy of a survivor's machine the start of a new history. It takes over a backup that has more
// messages, and appends the gap. It returns the offset at which the gap starts.
func Recover(m *Machine, h group.Host, r Recovery) (model.Offset, error) {
	s := &m.st
	var c command
	if r.Manifest != nil {
		if err := wire.Decode(r.Manifest, &c.backup); err != nil {
			return 0, fmt.Errorf("decode the manifest: %w", err)
		}
		if err := cmp.Or(m.importOutbox(h, &c), importTimes(&c)); err != nil {
			return 0, fmt.Errorf("decode the manifest: %w", err)
		}
	}
	// A newer backup also knows which objects and chunks the lost replicas have deleted.
	backupHasMore := c.backup.End > s.next || (r.IsNewer && c.backup.End == s.next && s.next > 0)
	if r.EmptiedAt > 0 && !backupHasMore {
		c.backup = tier.Backup{End: max(s.next, r.EmptiedAt)}
	}
	if backupHasMore && r.EmptiedAt == 0 && m.hasMorePending(h, &c.backup) {
		r.Issued = max(r.Issued, c.backup.End)
		s.remote = tier.Log{} // the lost replicas have deleted objects, so the segments are uploaded again
	} else if backupHasMore || r.EmptiedAt > 0 {
		transfers := s.outbox
		m.replaceLog(h, &c.backup)
		s.outbox.KeepUnfinished(&transfers, s.readStart(), r.Committed)
	} else if r.IsNewer {
		m.replaceLogStart(h, &c.backup)
	}

	from := s.next
	to := (max(from, r.Issued)/gapUnit + 2) * gapUnit
	if s.activeBytes() > 0 {
		s.roll(from)
	}
	var flags batch.StampFlags
	if s.clock.Untrusted {
		flags = batch.StampUntrusted
	}
	gap := batch.NewGap(from, to, s.clock.Time, flags)
	lastAppend := s.lastAppend
	s.acceptBatch(gap)
	h.SegmentAppend(gap)
	s.lastAppend, s.gapEnd = lastAppend, to
	s.outbox.SkipGap(from, to)
	return from, nil
}

// replaceLog makes a backup the whole log. It forgets the message IDs: the backup may lack their messages, and a
// repeat must then be stored.
func (m *Machine) replaceLog(h group.Host, b *tier.Backup) {
	s := &m.st
	kept := state{clock: s.clock, settings: s.settings, producers: s.producers, lostLetters: s.lostLetters}
	*s = kept
	m.applyImport(h, b)
	s.clock.Aged = max(s.clock.Aged, kept.clock.Aged) // producers are ordered by it
}

// replaceLogStart makes a backup the log up to its end, and keeps the segments from the one that holds that end. It
// does nothing if the log has transfers, whose state describes all of it.
func (m *Machine) replaceLogStart(h group.Host, b *tier.Backup) {
	s, own := &m.st, m.st
	if b.End == 0 || b.End < own.localStart() || len(b.Outbox) > 0 || own.outbox.Used() {
		return
	}
	first, isBase := own.segmentAt(b.End)
	if !isBase {
		first--
	}
	unsaved, isKnown := own.bytesAfter(b)
	coversSegmentStart := isBase || (!b.Log.Empty() && b.Log.Start <= own.segments[first].Base)
	if !isKnown || !coversSegmentStart {
		return
	}
	m.replaceLog(h, b)
	s.next, s.lastAppend = own.next, own.lastAppend
	s.ids = own.ids
	s.deletedBelow = max(s.deletedBelow, own.deletedBelow)
	s.segments = own.segments[first:]
	for _, segment := range s.segments {
		s.bytes += segment.Bytes
	}
	s.evictedBytes = b.Log.Bytes() + unsaved - s.bytes
	if s.evictedBytes == 0 {
		s.evictedTime = 0
	} else if !isBase {
		s.evictedTime = s.segments[0].FirstTime // the last evicted batch is no later
	}
	s.times.Set(own.times.Below(own.next).Spans, s.readStart(), s.next)
}

// bytesAfter returns the size of the batches that follow a backup. It counts from the last boundary that both know.
func (s *state) bytesAfter(b *tier.Backup) (uint64, bool) {
	bytes, ok := s.bytesFrom(b.End)
	var saved uint64
	for i := len(b.Log.Refs) - 1; i >= 0 && !ok; i-- {
		saved += b.Log.Refs[i].Bytes
		bytes, ok = s.bytesFrom(b.Log.Refs[i].Base)
	}
	return bytes - saved, ok
}

// activeBytes is the size of the active segment, or 0 if that holds nothing but gaps. Such a segment stays open,
// because compaction expects a closed one to end with a message.
func (s *state) activeBytes() uint64 {
	if s.next == s.gapEnd {
		return 0
	}
	return s.active().Bytes
}

// MessagesEnd returns the offset after a replica's last message, which precedes a gap at the end of its log.
func MessagesEnd(m *Machine) model.Offset {
	if s := &m.st; s.next == s.gapEnd {
		return max(s.active().Base, s.readStart()) // a gap starts a segment, unless it follows another gap
	}
	return m.st.next
}

func (s *state) standingOf(p *producer) standing {
	beforeGap := s.gapEnd > 0 && (len(p.ring) == 0 || p.at(len(p.ring)-1).firstOffset() < s.gapEnd)
	return standing{known: true, epoch: p.epoch, next: p.next, beforeGap: beforeGap}
}

// hideGap ends the result of a read before its first gap. If it starts with one, it reports only that, as filtered.
func hideGap(res *call.ReadResult, from model.Offset) {
	views, err := res.Batches()
	if err != nil {
		return // the reader finds the same error
	}
	size := 0
	for i, v := range views {
		if !v.IsGap() {
			size += len(v)
			continue
		}
		switch {
		case i == 0:
			res.Run, res.Cached = nil, nil
			res.Next = v.Next()
			res.Filtered = []call.Range{{From: from, To: v.Next()}}
		case res.Cached != nil:
			res.Cached, res.Next = res.Cached[:i], v.Base()
		default:
			res.Run, res.Next = res.Run[:size:size], v.Base()
		}
		return
	}
}
