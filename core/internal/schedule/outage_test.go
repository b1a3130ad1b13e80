package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// distant is a delay that keeps a message out of the window.
const distant = time.Duration(loadAhead) + time.Minute

// evictedLog returns an indexed topic with an evicted message for each delay.
func evictedLog(t *testing.T, delays ...time.Duration) (*node, *topic) {
	n, log := storedLog(t, delays...)
	n.run(2 * time.Second)
	log.evictedEnd = log.Next()
	return n, log
}

func TestFailedSurveyDelaysNoMessageOnDisk(t *testing.T) {
	n, log := evictedLog(t, time.Hour, time.Hour)
	log.storeReads = 0
	log.cancel(0) // the pending messages have halved, so a survey starts
	n.run(5 * time.Second)
	_ = log.schedule(distant, 10)
	n.run(distant + time.Second)
	if len(log.released) != 1 || log.r.Problem() != "" {
		t.Errorf("%d messages are released, with the problem %q", len(log.released), log.r.Problem())
	}
	if most := int(distant/storeRetryEvery) + 2; log.storeFailures == 0 || log.storeFailures > most {
		t.Errorf("%d reads have failed; want 1 to %d", log.storeFailures, most)
	}

	log.storeReads = -1
	n.run(storeRetryEvery + 5*time.Second)
	if log.start != log.evictedEnd {
		t.Errorf("after the outage, the log starts at %d", log.start)
	}
}

func TestOutageHoldsBackMessagesFromTheFirstEvictedOne(t *testing.T) {
	// With one read left, the pass fails in the middle of the chunk, before its earliest message.
	for _, storeReads := range []int{0, 1} {
		n, log := evictedLog(t, time.Hour, distant+time.Minute)
		log.storeReads = storeReads
		_ = log.schedule(distant, 10)
		_ = log.schedule(distant+2*time.Minute, 10)
		n.run(distant + 3*time.Minute)
		if len(log.released) != 1 || !strings.Contains(log.r.Problem(), "the store is down") {
			t.Errorf("%d messages are released, with the problem %q", len(log.released), log.r.Problem())
		}

		log.storeReads = -1
		n.run(time.Second)
		log.expect(3)
		if !slices.IsSorted(log.released) {
			t.Errorf("the order of release is %v", log.released)
		}
	}
}

func TestCanceledEvictedMessageDelaysNoOther(t *testing.T) {
	n, log := evictedLog(t, distant)
	log.storeReads = 0
	_ = log.schedule(distant+time.Minute, 10)
	_ = log.schedule(time.Hour, 10)
	n.run(distant + 2*time.Minute)
	log.cancel(0)
	n.run(3 * pollEvery)
	log.expect(1)
}

func TestOutageDuringASearchReportsNoMessageAsLost(t *testing.T) {
	n, log := evictedLog(t, time.Hour, time.Hour)
	log.storeReads = 0
	log.r.gaps = []gap{{from: 1, to: 2}}
	log.r.gapsChanged()
	n.run(5 * time.Second)
	log.expect(0)
	if !log.r.mayHaveLost() {
		t.Error("the search counts as complete")
	}
}
