package partition

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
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

func TestMergeNeedsClusterVersion2(t *testing.T) {
	h, m := lead(t, Limits{SegmentBytes: 1, MaxSegments: 16})
	if fill(t, h, 40, time.Millisecond); len(m.Segments()) != 40 {
		t.Fatalf("%d segments at version 1", len(m.Segments()))
	}
	h.Catalog().(*grouptest.Catalog).Cluster = compat.V2
	if fill(t, h, 2, time.Millisecond); len(m.Segments()) > 16 || m.LogStart() != 0 {
		t.Fatalf("%d segments from offset %d at version 2", len(m.Segments()), m.LogStart())
	}
}
