package subscription

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
)

const start = model.Mono(time.Hour)

func TestOnlyAnEarlyExtensionCounts(t *testing.T) {
	for name, c := range map[string]struct {
		answer func(*receiptTracker)
		want   bool
	}{
		"early":     {func(r *receiptTracker) { r.Extended(start.Add(time.Second), 7) }, true},
		"late":      {func(r *receiptTracker) { r.Extended(start.Add(shortLease), 7) }, false},
		"ack":       {func(r *receiptTracker) { r.Settled(start, 7) }, false},
		"other":     {func(r *receiptTracker) { r.Extended(start, 6) }, false},
		"ack first": {func(r *receiptTracker) { r.Settled(start, 7); r.Extended(start, 7) }, true},
	} {
		var r receiptTracker
		r.sent(start, 7, 10, time.Minute)
		c.answer(&r)
		if got := r.ExtendsOnReceipt(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestASilentClientHasNoWindowAndNoGrowingList(t *testing.T) {
	var r receiptTracker
	r.sent(start, 1, minWindowBytes, time.Minute)
	if got := r.Room(start.Add(minObservation - 1)); got != 0 {
		t.Errorf("a new client has room for %d bytes", got)
	}
	now := start.Add(minObservation)
	for number := uint64(2); number < 100; number++ {
		if r.Room(now) != math.MaxUint64 {
			t.Fatalf("delivery %d has a limit", number)
		}
		r.sent(now, number, minWindowBytes, time.Minute)
		now = now.Add(time.Second)
	}
	if len(r.unread) > int(shortLease/time.Second) {
		t.Errorf("%d deliveries are remembered", len(r.unread))
	}
}

func TestALargeFirstDeliveryIsObservedForLonger(t *testing.T) {
	var r receiptTracker
	r.sent(start, 1, 1<<20, time.Minute)
	end := start.Add(shortLease)
	if r.Room(end-1) != 0 || r.Room(end) != math.MaxUint64 {
		t.Errorf("the room is %d, and then %d", r.Room(end-1), r.Room(end))
	}
}

func TestALargeFirstDeliveryCanOutlastAShortLease(t *testing.T) {
	var slow, stub receiptTracker
	slow.sent(start, 1, 500_000, shortLease)
	stub.sent(start, 1, 500_000, shortLease)
	arrival := start.Add(25 * time.Second)
	if slow.Room(arrival) != 0 || start.Add(slow.maxUnreadTime()) < arrival {
		t.Errorf("the room is %d, and the lease lasts %v", slow.Room(arrival), slow.maxUnreadTime())
	}
	slow.Extended(arrival, 1)
	if !slow.ExtendsOnReceipt() {
		t.Error("the extension does not count")
	}
	stub.Settled(start, 1)
	if stub.Room(start.Add(minObservation)) != math.MaxUint64 || stub.maxUnreadTime() != 0 {
		t.Error("a client that has only acked is still observed")
	}
}

func TestTheWindowClosesForAClientThatStopsReading(t *testing.T) {
	var r receiptTracker
	r.sent(start, 1, 10, time.Minute)
	r.Extended(start, 1)
	r.sent(start, 2, 10, time.Minute)
	r.sent(start, 3, 10, time.Minute)
	later := start.Add(maxUnreadAge)
	if r.Room(later-1) == 0 || r.Room(later) != 0 {
		t.Errorf("the room is %d, and then %d", r.Room(later-1), r.Room(later))
	}
	r.Settled(later, 3)
	if r.Room(later) == 0 {
		t.Error("the ack of a later delivery has not opened the window")
	}
}

// transfer sends messages of 100 KB over a link, to a client that extends its leases every 100 ms. It returns how long
// that takes, and the longest time for which the link was busy in advance.
func transfer(messages int, bytesPerSecond float64) (took, longestQueue time.Duration) {
	const size = 100_000
	var r receiptTracker
	var arrivals []model.Mono
	linkFreeAt := start
	for now, read := start, 0; read < messages; now = now.Add(100 * time.Millisecond) {
		for read < len(arrivals) && arrivals[read] <= now {
			read++
			r.Extended(now, uint64(read))
		}
		for len(arrivals) < messages && r.Room(now) > 0 {
			linkFreeAt = max(linkFreeAt, now).Add(time.Duration(size / bytesPerSecond * float64(time.Second)))
			arrivals = append(arrivals, linkFreeAt)
			r.sent(now, uint64(len(arrivals)), size, time.Minute)
		}
		longestQueue = max(longestQueue, linkFreeAt.Sub(now))
	}
	return linkFreeAt.Sub(start), longestQueue
}

func TestTheWindowFitsTheLink(t *testing.T) {
	if took, _ := transfer(300, 1e9); took > 300*time.Millisecond {
		t.Errorf("30 MB take %v on a fast link", took)
	}
	took, queue := transfer(100, 125_000)
	if took > 85*time.Second || queue > 3*time.Second {
		t.Errorf("10 MB take %v at 1 Mbit/s, with a queue of %v", took, queue)
	}
	for _, bytesPerSecond := range []float64{500_000, 1e6, 3e6, 1e7} {
		if _, queue := transfer(600, bytesPerSecond); queue >= shortLease/2 {
			t.Errorf("at %v bytes a second, the queue is %v", bytesPerSecond, queue)
		}
	}
}

// Python's library waits for the response to each extension, and then answers all that has arrived meanwhile at once.
func TestAnswersInBurstsDoNotWidenTheWindow(t *testing.T) {
	const (
		bytesPerSecond = 125_000
		maxWindow      = minWindowBytes + promptGain*bytesPerSecond*uint64(windowTime/time.Second)
	)
	rapid.Check(t, func(t *rapid.T) {
		var r receiptTracker
		var arrivals []model.Mono
		now := start
		linkFreeAt := start
		send := func(bytes uint64) {
			linkFreeAt = max(linkFreeAt, now).Add(time.Duration(bytes) * time.Second / bytesPerSecond)
			arrivals = append(arrivals, linkFreeAt)
			r.sent(now, uint64(len(arrivals)), bytes, time.Minute)
		}
		send(8000)
		now = linkFreeAt
		r.Extended(now, 1)
		t.Repeat(map[string]func(*rapid.T){
			"send": func(t *rapid.T) { send(min(r.Room(now), rapid.Uint64Range(1, maxWindow).Draw(t, "bytes"))) },
			"wait": func(t *rapid.T) {
				now = now.Add(time.Duration(rapid.Int64Range(0, 2000).Draw(t, "ms")) * time.Millisecond)
			},
			"answer": func(t *rapid.T) {
				delivery := rapid.IntRange(1, len(arrivals)).Draw(t, "delivery")
				now = max(now, arrivals[delivery-1])
				r.Extended(now, uint64(delivery))
			},
			"": func(t *rapid.T) {
				if room := r.Room(now); room > maxWindow {
					t.Fatalf("the window has room for %d bytes at 1 Mbit/s", room)
				}
			},
		})
	})
}
