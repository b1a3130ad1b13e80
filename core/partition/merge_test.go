package partition

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestSegmentListStaysSmallForAYear(t *testing.T) {
	const segments, size, interval = 1_470_000, 1 << 30, model.Wall(21475 * time.Millisecond) // 50 MB/s
	limit := Limits{}.withDefaults().MaxSegments
	s, now := newState(), model.Wall(1<<60)
	for n := 0; n < segments || len(s.segments) < limit; n++ {
		*s.active() = Segment{Base: s.next, FirstTime: now, LastTime: now + interval, LastAged: now,
			Bytes: size, Created: now}
		s.next, s.bytes, now = s.next+1<<16, s.bytes+size, now+interval
		if s.roll(s.next); len(s.segments) > limit {
			s.merge(uint32(limit / 8))
		}
	}
	snapshot := wire.Encode(&s)
	t.Logf("%d entries, %d bytes", len(s.segments), len(snapshot))
	var decoded state
	if err := wire.Decode(snapshot, &decoded); err != nil || decoded.bytes != s.bytes || len(snapshot) > 256<<10 {
		t.Fatalf("the snapshot accounts for %d of %d bytes: %v", decoded.bytes, s.bytes, err)
	}
	for _, g := range s.segments {
		if span := time.Duration(g.LastTime - g.FirstTime); span > 18*time.Hour {
			t.Fatalf("retention would delete %v of messages at once", span)
		}
	}
}

func TestALeaderMergesSegmentsBeyondTheLimit(t *testing.T) {
	h, m := lead(t, Limits{SegmentBytes: 1, MaxSegments: 16})
	fill(t, h, 42, time.Millisecond)
	if len(m.Segments()) > 16 || m.LogStart() != 0 {
		t.Fatalf("%d segments from offset %d", len(m.Segments()), m.LogStart())
	}
}
