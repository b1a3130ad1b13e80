package push

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// The range of the delay is the one that Google documents for its push backoff.
	minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute
	// pausedBackoff is the delay after pauseAfter failures in a row.
	pausedBackoff = minBackoff << (pauseAfter - 1)
	firstWindow   = 4
)

// backoff slows a whole Pub/Sub subscription down after any failure. Such subscriptions redeliver at once by default,
// and rely on this to outlast an outage. The zero value limits nothing, which is the behavior of native push.
//
// A failure stops all requests for a delay, and halves the window. Further failures double the delay. A success
// halves the next delay, and adds one to the window.
type backoff struct {
	window int           // requests in flight at most; 0: the backoff is off
	delay  time.Duration // the latest one, less what successes have taken off
	until  model.Mono
	// lastStarted is the number of the last request before the latest delay.
	lastStarted uint64
}

// limit returns how many requests may be in flight.
func (b *backoff) limit(concurrency int) int {
	if b.window == 0 {
		return concurrency
	}
	return min(b.window, concurrency)
}

// record takes the result of a request. started is the number of the latest request.
func (b *backoff) record(now model.Mono, m *Message, result Result, started uint64, concurrency int) {
	if b.window == 0 {
		return
	}
	if result == Accepted {
		b.window = min(b.window+1, concurrency)
		b.delay /= 2
		if b.delay < minBackoff {
			b.delay = 0
		}
		return
	}
	b.window = max(b.limit(concurrency)/2, 1)
	// Concurrent failures count once. Otherwise a fault of a few milliseconds could stop delivery for a minute.
	if m.request <= b.lastStarted {
		return
	}
	b.lastStarted = started
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	b.until = now.Add(b.delay)
}
