package session

import (
	"math"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file makes a consumer's batches smaller after failures.
//
// A handler's error fails its whole batch, although one message may be the cause. Two limits find that message in a few
// calls, and keep the others from becoming dead letters with it:
//
//   - The limit by attempt falls from the full size to 1, which it reaches on the last attempt or the fifth. It needs
//     no memory, so it holds for any member.
//   - Where an order is kept, only the first message of a partition or key uses an attempt. The consumer therefore
//     remembers the offsets of its last failed batches, and takes them again in quarters.
//
// After an outage, thousands of good messages have such limits. Each success of a limited batch therefore doubles a
// floor under them, until the next failure. After many failures in a row, a success raises it to the full size at once.
// The floor does not apply to a last attempt.
//
// web/client has the same rules.

const (
	// maxSteps is the attempt from which a message is alone, however many it may have.
	maxSteps = 5
	// parts is the number of batches into which a failed one is divided.
	parts = 4
	// outageAfter is a number of failed calls in a row that the search for one bad message does not reach.
	outageAfter = maxSteps + 1
	// maxRanges is how many failed batches of a partition are remembered. With key order, several keys fail in turns.
	maxRanges = 8
)

// batchLimit is the size of the largest batch that may contain a message, apart from the floor.
type batchLimit uint16

// The limits that are no size.
const (
	batchlimitNone  batchLimit = 0
	batchlimitAlone batchLimit = math.MaxUint16 // on a last attempt
)

// Size returns the limit under a floor, or math.MaxInt for None.
func (l batchLimit) Size(floor int) int {
	switch l {
	case batchlimitNone:
		return math.MaxInt
	case batchlimitAlone:
		return 1
	}
	return max(int(l), floor)
}

// failedRange is the part of a partition that a failed batch has covered.
type failedRange struct {
	first, last model.Offset
	limit       int
}

// batchLimiter sizes the batches of one consumer. It is not safe for concurrent use.
type batchLimiter struct {
	byAttempt   []int // from the first attempt on; the last one also applies to later attempts
	maxAttempts uint32
	failed      map[model.Partition][]failedRange // oldest first
	floor       int
	failures    int // calls in a row, up to outageAfter
}

// newBatchLimiter returns a limiter for batches of up to maxMessages. maxAttempts is the subscription's, or 0 for no
// limit.
func newBatchLimiter(maxMessages int, maxAttempts uint32) *batchLimiter {
	l := &batchLimiter{byAttempt: []int{maxMessages}, failed: map[model.Partition][]failedRange{}}
	l.setMaxAttempts(maxAttempts)
	return l
}

// setMaxAttempts follows a change of the subscription. A first attempt has the full size even if it is the only one.
func (l *batchLimiter) setMaxAttempts(maxAttempts uint32) {
	l.maxAttempts = maxAttempts
	steps := maxSteps
	if maxAttempts != 0 {
		steps = int(min(max(maxAttempts, 2), maxSteps))
	}
	full := l.byAttempt[0]
	l.byAttempt = l.byAttempt[:1]
	for left := steps - 2; left >= 0; left-- {
		l.byAttempt = append(l.byAttempt, int(math.Pow(float64(full), float64(left)/float64(steps-1))))
	}
}

// Limit returns the limit of a message. Attempts count from 1.
func (l *batchLimiter) Limit(p model.Partition, offset model.Offset, attempt uint32) batchLimit {
	if isLast := l.maxAttempts != 0 && attempt >= max(l.maxAttempts, 2); isLast {
		return batchlimitAlone
	}
	limit := l.byAttempt[min(max(int(attempt), 1), len(l.byAttempt))-1]
	for _, r := range l.failed[p] {
		if r.first <= offset && offset <= r.last {
			limit = min(limit, r.limit)
		}
	}
	if limit >= l.byAttempt[0] {
		return batchlimitNone
	}
	return batchLimit(min(limit, int(batchlimitAlone-1)))
}

// Floor returns the least size of a limited batch.
func (l *batchLimiter) Floor() int { return l.floor }

// Succeeded notes a successful batch, in which so many messages had a limit.
func (l *batchLimiter) Succeeded(limited int) {
	full := l.byAttempt[0]
	l.floor = min(max(l.floor, 2*limited), full)
	if l.failures == outageAfter {
		l.floor = full
	}
	l.failures = 0
}

// Failed notes the messages of a batch that the handler's error has failed.
func (l *batchLimiter) Failed(messages []call.PartitionOffset) {
	l.floor = 0
	l.failures = min(l.failures+1, outageAfter)
	covered := map[model.Partition]failedRange{}
	limit := (len(messages) + parts - 1) / parts
	for _, m := range messages {
		r, isKnown := covered[m.Partition]
		if !isKnown {
			r = failedRange{first: m.Offset, limit: limit}
		}
		r.first = min(r.first, m.Offset)
		r.last = max(r.last, m.Offset)
		covered[m.Partition] = r
	}
	for p, r := range covered { // order: partitions are independent
		ranges := append(l.failed[p], r)
		l.failed[p] = ranges[max(0, len(ranges)-maxRanges):]
	}
}
