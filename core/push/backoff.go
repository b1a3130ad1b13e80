package push

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// The range of the delay is the one that Google documents for its push backoff. It also bounds Retry-After.
	minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute
	firstWindow            = 4
	// maxLimitedDelay is short, because an endpoint may refuse only some messages. It is the pace of an open breaker.
	maxLimitedDelay = time.Second
)

// backoff slows all requests of a worker down. An endpoint that is unavailable halves the window, and a success adds
// one to it. It also stops all requests for a delay, which further failures double and successes halve.
//
// For a subscription that a Pub/Sub client has created, every failure does both, as in Google's service. Such
// subscriptions redeliver at once by default, and rely on this to outlast an outage.
type backoff struct {
	isFromPubSub bool
	window       int           // requests in flight at most
	delay        time.Duration // the latest one, less what successes have taken off
	until        model.Mono
	// lastStarted is the number of the last request before the latest delay.
	lastStarted uint64
}

func newBackoff(isFromPubSub bool) backoff {
	if isFromPubSub {
		return backoff{isFromPubSub: true, window: firstWindow}
	}
	return backoff{window: model.MaxPushConcurrency}
}

// limit returns how many requests may be in flight.
func (b *backoff) limit(concurrency int) int { return min(b.window, concurrency) }

// record takes the outcome of a request. started is the number of the latest request.
func (b *backoff) record(now model.Mono, m *Message, o *Outcome, started uint64, concurrency int) {
	b.until = max(b.until, now.Add(min(o.RetryAfter, maxBackoff)))
	if isSlowed := o.Result == Unavailable || (b.isFromPubSub && o.Result != Accepted); !isSlowed {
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
	longest := maxLimitedDelay
	if b.isFromPubSub {
		longest = maxBackoff
	} else if o.Unreachable {
		longest = call.MaxUnavailableDelay
	}
	b.lastStarted = started
	b.delay = min(max(2*b.delay, minBackoff), longest)
	b.until = max(b.until, now.Add(b.delay))
}
