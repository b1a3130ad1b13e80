package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Leases run while a response is on its way, and none of its messages can start before the last has arrived. A consumer
// therefore asks for as many bytes as its link carries in pullTime. It starts small, because a repeated pull returns
// the same messages whatever its limit. One response measures a fast link, and two or three one with a long delay.
// web/client/src/pull-size.ts is the same.

const (
	// pullTime is well above any round trip, and below the time after which a heartbeat behind the response fails.
	pullTime       = 2500 * time.Millisecond
	firstPullBytes = 256 << 10
	minPullBytes   = 64 << 10
)

// pullSize adapts the MaxBytes of pulls to the link.
type pullSize struct {
	limit, ceiling int
	// wasFull says that the last response reached its limit, so that the next pull will not wait for messages.
	wasFull bool
	// isLinkBusy says that the last response was quick only because it was small, so pulls must not overlap.
	isLinkBusy bool
}

func newPullSize(ceiling uint32) pullSize {
	return pullSize{limit: min(firstPullBytes, int(ceiling)), ceiling: int(ceiling)}
}

// received measures the link by a response, and the time since its request.
func (s *pullSize) received(bytes int, took time.Duration) {
	mayHaveWaited := !s.wasFull
	s.wasFull = bytes >= s.limit/2 // the broker can stop there although it has more
	s.isLinkBusy = false
	if !s.wasFull {
		return
	}
	carried := int64(bytes) * int64(pullTime) / int64(max(took, time.Microsecond))
	s.isLinkBusy = s.limit < s.ceiling && carried < 2*int64(s.ceiling)
	if mayHaveWaited {
		carried = max(carried, int64(s.limit))
	}
	s.limit = int(min(max(carried, minPullBytes), int64(s.ceiling)))
}

// timedOut starts small again. It reports whether the response may be too large to ask for again.
func (s *pullSize) timedOut() (wasLarge bool) {
	wasLarge = s.limit > firstPullBytes
	s.limit = min(s.limit, firstPullBytes)
	return wasLarge
}

// adaptToLink sets the size and timeout of the next pull by the outcome of the current one.
func (p *puller) adaptToLink(now model.Mono, r *decodedPull, err *model.Error) {
	ranOutOfTime := p.timeout.end(now, err != nil)
	// A node that waits for a leader until the deadline gives a reason.
	if ranOutOfTime && err.Reason == "" {
		// Only an ordered consumer can give up a response without using an attempt of its messages.
		wasLarge := p.size.timedOut()
		p.sequence.restart = p.sequence.restart || (wasLarge && !p.cfg.Shared)
	}
	if err != nil || r == nil || r.Declined {
		return
	}
	bytes := 0
	for _, x := range r.Ranges {
		for _, v := range x.Batches {
			bytes += len(v)
		}
	}
	p.size.received(bytes, now.Sub(p.sentAt))
}
