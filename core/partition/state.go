package partition

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
)

// Segment is one of a partition's segments: offsets [Base, next segment's Base).
type Segment struct {
	Base                model.Offset
	FirstTime, LastTime model.Wall // append times; meaningless while it is empty
	LastAged            model.Wall // age clock at its last batch
	Bytes               uint64     // of its batches; 0 while it is empty
	Created             model.Wall // log time at which it was begun
}

// settings are the topic's, as far as apply reads them.
type settings struct {
	version        uint64 // of the map they were taken from; 0: none came yet
	retentionTime  time.Duration
	retentionBytes uint64        // 0: unbounded
	idWindow       time.Duration // 0: model.DefaultIDWindow
}

// state is what every replica derives from the log alone.
type state struct {
	next       model.Offset // also the high watermark
	lastAppend model.Wall   // append time of the last batch
	clock      logtime.Clock
	settings   settings
	segments   []Segment // never empty; the last is active
	bytes      uint64    // of all segments
	producers  producers
	ids        idTable // see ids.go

	deletedBelow model.Offset     // at most next; see readStart
	compacted    compaction.Index // see compact.go
	times        timeindex.Index  // see times.go

	remote       tier.Log   // see tier_state.go
	evictedBytes uint64     // of [logStart, localStart)
	evictedTime  model.Wall // append time of the last evicted batch; 0 if there is none

	outbox      outbox.State // see transfer.go
	lostLetters dlq.Losses   // see dead_letters.go

	gapEnd model.Offset // of the last gap, or 0; see recover.go
}

func newState() state { return state{segments: []Segment{{}}} }

// logStart is the first offset still there, or next when nothing is.
func (s *state) logStart() model.Offset {
	if !s.remote.Empty() {
		return s.remote.Start
	}
	return s.localStart()
}

func (s *state) active() *Segment { return &s.segments[len(s.segments)-1] }

// standing is what is known of a producer.
func (s *state) standing(id model.ProducerID) standing {
	if p := s.producers.get(id); p != nil {
		return s.standingOf(p)
	}
	return standing{epoch: s.producers.fenceOf(id)}
}

// acceptBatch gives a stamped batch its offsets, if its stamp and sequence
// continue the log. Otherwise only the announcement of its IDs is dropped.
func (s *state) acceptBatch(v batch.View) bool {
	ids, isAnnounced := s.ids.takeAnnounced(v)
	if !isAnnounced || v.Base() != s.next || v.AppendTime() < s.clock.Time {
		return false
	}
	if id := v.Producer(); id != 0 {
		if fitOf(s.standing(id), v, v.StampFlags()&batch.StampStart != 0) != fits {
			return false
		}
	}
	s.clock.Move(v.AppendTime(), v.StampFlags()&batch.StampUntrusted != 0)
	if v.Producer() != 0 {
		sent := sentBatchOf(v)
		sent.count += uint32(len(ids.repeats))
		s.remember(sent, v.Base(), ids.repeats)
	}
	s.rememberIDs(ids.fresh, v.Base())
	a := s.active()
	s.times.Append(v, a.Bytes == 0)
	if a.Bytes == 0 {
		a.FirstTime = v.AppendTime()
	}
	a.LastTime, a.LastAged = v.AppendTime(), s.clock.Aged
	a.Bytes += uint64(len(v))
	s.bytes += uint64(len(v))
	s.next = v.Next()
	s.lastAppend = v.AppendTime()
	return true
}

// remember notes a producer's batch at the log's time. Its messages other than the repeats start at base.
func (s *state) remember(sent sentBatch, base model.Offset, repeats []batch.Repeat) {
	p := s.producers.touch(sent.producer, s.clock.Aged)
	if p.epoch != sent.epoch || p.next != sent.sequence {
		p.begin(sent.epoch, sent.sequence)
	}
	if len(repeats) > 0 {
		base |= hadRepeats
		s.ids.keepReceipt(receipt{sent: sent, at: s.clock.Time, aged: s.clock.Aged, repeats: repeats})
	}
	p.remember(remembered{sent.sequence, sent.count, base, s.clock.Time})
}

// fence bars epochs older than the given one. A fence that is no news changes nothing.
func (s *state) fence(id model.ProducerID, epoch model.Epoch) {
	if s.standing(id).epoch >= epoch {
		return
	}
	s.producers.touch(id, s.clock.Aged).begin(epoch, 0)
}

// roll closes the active segment, unless it is empty or the log went on meanwhile.
func (s *state) roll(at model.Offset) bool {
	if at != s.next || s.active().Bytes == 0 {
		return false
	}
	s.segments = append(s.segments, Segment{Base: at, Created: s.clock.Time})
	return true
}

// trim moves the log start to a segment's base, if retention allows it by now.
func (s *state) trim(before model.Offset) bool {
	if before <= s.logStart() || before > s.trimBound(s.clock.Aged) {
		return false
	}
	i, ok := s.segmentAt(before)
	if !ok {
		return false
	}
	s.trimSegments(i)
	return true
}

// trimBound is where the log start may move when the age clock shows aged: past whole closed
// segments whose last batch is older than the retention time, and past those
// without which the bytes kept still reach the retention's. Without settings
// nothing goes.
func (s *state) trimBound(aged model.Wall) model.Offset {
	bound, left := s.logStart(), s.bytes
	if s.settings.version == 0 {
		return bound
	}
	for i := range s.segments[:len(s.segments)-1] {
		g := &s.segments[i]
		old := g.LastAged <= minus(aged, s.settings.retentionTime)
		much := s.settings.retentionBytes > 0 && left-g.Bytes >= s.settings.retentionBytes
		if !old && !much && s.segments[i+1].Base > s.obsoleteBelow() {
			break
		}
		left -= g.Bytes
		bound = s.segments[i+1].Base
	}
	return bound
}

// segmentOf returns the segment that holds the offset, which must be in [localStart, next).
func (s *state) segmentOf(o model.Offset) *Segment {
	i, ok := s.segmentAt(o)
	if !ok {
		i--
	}
	return &s.segments[i]
}
