package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// An attempt that times out on a slow link is followed by one that takes just as long. The timeouts
// of publishes and pulls therefore allow for their data. Drivers detect a hung node by other means.

const (
	// minBandwidth is the rate, in bytes per second, at which publishes still meet their timeouts.
	minBandwidth = 128 << 10
	// maxPullDoublings lets the default timeout of a pull grow to 80 s.
	maxPullDoublings = 4
)

// uploadTime is the time that the batches in flight, which share the client's link, may take to send.
func (p *Producer) uploadTime() time.Duration {
	bytes := 0
	for _, f := range p.flights { // order: a sum
		bytes += f.batch.bytes
	}
	return time.Duration(bytes) * time.Second / minBandwidth
}

// pullTimeout adapts the timeout of pulls, whose response size is not known in advance.
type pullTimeout struct {
	doublings int
	began     model.Mono
	limit     time.Duration // of the attempt under way, with its wait
}

// begin returns the timeout of an attempt that the broker may hold for wait.
func (t *pullTimeout) begin(now model.Mono, wait, base time.Duration) time.Duration {
	t.began, t.limit = now, wait+base<<t.doublings
	return t.limit
}

// end doubles the timeout after an attempt that ran out of time, and halves it after a quick success.
func (t *pullTimeout) end(now model.Mono, failed bool) (ranOutOfTime bool) {
	switch took := now.Sub(t.began); {
	case failed && took >= t.limit-t.limit/10:
		t.doublings = min(t.doublings+1, maxPullDoublings)
		return true
	case !failed && took < t.limit/4:
		t.doublings = max(t.doublings-1, 0)
	}
	return false
}
