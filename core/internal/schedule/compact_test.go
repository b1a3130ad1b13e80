package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/model"
)

// segmentedLog returns an indexed topic with closed segments of two distant messages each.
func segmentedLog(t *testing.T, segments int) (*node, *topic) {
	n, log := storedLog(t, slices.Repeat([]time.Duration{distant}, 2*segments)...)
	for i := range segments {
		log.rolls = append(log.rolls, model.Offset(2*i))
	}
	n.run(2 * time.Second)
	return n, log
}

func TestCompactionRemovesTheLongestPrefixThatIsAtMostHalfPending(t *testing.T) {
	n, log := segmentedLog(t, 4)
	log.cancel(0, 1, 2, 4)
	n.run(5 * time.Second)
	if log.start != 8 || log.Next() != 12 || log.r.Pending() != 4 {
		t.Fatalf("the log is [%d, %d) with %d pending messages", log.start, log.Next(), log.r.Pending())
	}
	n.run(distant)
	log.expect(4)
}

func TestLowDisksFreeSpaceAfterAnyCancellation(t *testing.T) {
	n, log := segmentedLog(t, 4)
	log.cancel(0)
	n.run(5 * time.Second)
	if log.start != 0 {
		t.Fatalf("with enough space, the log starts at %d", log.start)
	}
	log.r.SetDiskPressure(diskspace.HighPressure)
	n.run(5 * time.Second)
	if log.start != 2 {
		t.Errorf("on low disks, the log starts at %d", log.start)
	}
}

func TestLowDisksHoldTheCopiesOfOneSegmentAtATime(t *testing.T) {
	n, log := segmentedLog(t, 6)
	log.r.SetDiskPressure(diskspace.LowPressure)
	log.cancel(6, 7, 8, 9, 10, 11)
	var longest model.Offset
	for range 1000 {
		n.run(10 * time.Millisecond)
		longest = max(longest, log.Next()-log.start)
	}
	if log.start != 12 || longest != 14 {
		t.Errorf("the log starts at %d and had up to %d records; want 12 and 14", log.start, longest)
	}
	n.run(distant)
	log.expect(6)
}

func TestLowDisksGetNoCopiesOfEvictedMessages(t *testing.T) {
	n, log := segmentedLog(t, 1)
	log.evictedEnd = 2
	log.r.SetDiskPressure(diskspace.LowPressure)
	log.cancel(0)
	n.run(5 * time.Second)
	if log.Next() != 2 {
		t.Errorf("on low disks, the log has grown to %d", log.Next())
	}
	log.r.SetDiskPressure(diskspace.NoPressure)
	n.run(5 * time.Second)
	if log.start != 2 {
		t.Errorf("with enough space, the log starts at %d", log.start)
	}
}

func TestPausedReleaseIsReported(t *testing.T) {
	n, log := storedLog(t, 2*time.Second)
	log.r.SetDiskPressure(diskspace.HighPressure)
	n.run(time.Second)
	log.expect(0)
	n.run(4 * time.Second)
	problem, overdue := log.r.Problem(), log.r.Overdue(model.Wall(n.now))
	if len(log.released) > 0 || !strings.Contains(problem, "disk space") || overdue.Round(time.Second) < 3*time.Second {
		t.Errorf("%d messages are released and %v overdue, with the problem %q", len(log.released), overdue, problem)
	}
	log.r.SetDiskPressure(diskspace.LowPressure)
	n.run(time.Second)
	log.expect(1)
}

func TestOriginalsStayUntilTheirCopiesAreUploaded(t *testing.T) {
	n, log := segmentedLog(t, 1)
	n.catalog.tiering.FirstTopic = 1
	log.tieredEnd = 2
	log.cancel(0)
	n.run(5 * time.Second)
	if log.start != 0 || log.closedEnd != 3 {
		t.Fatalf("before the upload, the closed segments are [%d, %d)", log.start, log.closedEnd)
	}
	log.tieredEnd = 3
	n.run(2 * pollEvery)
	if log.start != 2 {
		t.Errorf("after the upload, the log starts at %d", log.start)
	}
}

// An evicted log can be trimmed at any batch. A pass skips a chunk that begins before the log does.
func TestCompactionDoesNotEndInAChunkThatIsStillBeingIndexed(t *testing.T) {
	n, log := storedLog(t)
	n.run(2 * pollEvery)
	for range 200 { // it takes two seconds to index them
		_ = log.schedule(distant, 10)
	}
	log.outbox.Open.CloseBelow(log.Next() - 1)
	log.closedEnd, log.evictedEnd = log.Next(), log.Next()
	log.refusals = 1 << 30 // of copies, which would hide the fault
	n.run(distant - time.Minute)
	if chunk := log.r.chunks[0]; chunk.from != log.start {
		t.Errorf("the log starts at %d, within the chunk [%d, %d)", log.start, chunk.from, chunk.to)
	}
	log.refusals = 0
	n.run(time.Minute + time.Second)
	log.expect(1)
}
