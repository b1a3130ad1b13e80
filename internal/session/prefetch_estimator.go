package session

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file decides how many messages a consumer holds ahead of its handlers.
//
// A message in a buffer is out of every other member's reach, so the amount is a time and not a count: each handler
// may have Target of work waiting, by the measured time per message. Until the first call has ended,
// nothing waits. web/client has the same rules, and also bounds the growth, because its clock is coarse.
//
// Failures are often instant, and say little about the next job. If they counted in full, each member in turn would
// take the whole backlog after an outage. If they did not count, each message of a run of bad ones would cost a round
// trip. A failure therefore makes room for at most one message, and only for a short time.
//
// The caller must call Begin and End around each handler call, and Refresh before it acts on Capacity.

const (
	// PrefetchTarget is how much work may wait for each handler.
	PrefetchTarget = 2 * time.Second
	// MaxWait is how long a message may wait for a handler before it is given back.
	MaxWait = 2 * PrefetchTarget

	// maxMessages keeps the arithmetic within an int. Buffers are smaller.
	maxMessages = 1 << 30

	// Calls that are faster than refreshInterval refresh the estimate only that often, once there are quickCalls.
	refreshInterval = time.Millisecond
	quickCalls      = 64

	// A failure adds capacity for failureWindow, and at most maxRecentFailures do so together.
	failureWindow     = time.Second
	maxRecentFailures = 64
)

// sample is a sum of finished calls.
type sample struct {
	calls, messages int
	failed          int // of the messages
	busy            time.Duration
}

// prefetchEstimator measures a consumer's handlers.
type prefetchEstimator struct {
	handlers int
	batch    int          // the most messages of a call
	running  []model.Mono // when the calls in progress began, ascending
	failedAt []model.Mono // when the recent failures happened, the oldest first

	// A sample ends when the handlers have been busy for half of Target. Idle time therefore forgets nothing.
	previous, current sample

	// These are as of refreshedAt.
	refreshedAt model.Mono
	usualCall   time.Duration
	isQuick     bool
	perHandler  float64    // messages that one handler finishes in Target
	due         int        // running calls that are expected to end within Target
	nextDue     model.Mono // when another call becomes due, or model.Never
}

// newPrefetchEstimator returns an estimator for a number of concurrent handlers that take up to batch messages at a
// time.
func newPrefetchEstimator(handlers, batch int) *prefetchEstimator {
	return &prefetchEstimator{handlers: max(handlers, 1), batch: min(max(batch, 1), maxMessages), nextDue: model.Never}
}

// Handlers returns the number of concurrent handlers.
func (e *prefetchEstimator) Handlers() int { return e.handlers }

// Batch returns the most messages of one call.
func (e *prefetchEstimator) Batch() int { return e.batch }

// Begin notes the start of a call.
func (e *prefetchEstimator) Begin(now model.Mono) {
	i := len(e.running)
	for i > 0 && e.running[i-1] > now {
		i--
	}
	e.running = slices.Insert(e.running, i, now)
	e.refreshIfStale(now)
}

// End notes the end of a call, whether it has succeeded or not.
func (e *prefetchEstimator) End(now, began model.Mono, messages int) {
	i, isRunning := slices.BinarySearch(e.running, began)
	if !isRunning {
		return
	}
	e.running = slices.Delete(e.running, i, i+1)
	e.record(now.Sub(began), messages)
	e.refreshIfStale(now)
}

// Continue is End of a call with one message, and Begin of the same handler's next call.
func (e *prefetchEstimator) Continue(now, began model.Mono) {
	if isOnly := len(e.running) == 1; !isOnly {
		e.End(now, began, 1)
		e.Begin(now)
		return
	}
	e.running[0] = now
	e.record(now.Sub(began), 1)
	e.refreshIfStale(now)
}

// Fail notes that a message has failed.
func (e *prefetchEstimator) Fail(now model.Mono) {
	e.current.failed++
	if len(e.failedAt) == maxRecentFailures {
		e.failedAt = e.failedAt[1:]
	}
	e.failedAt = append(e.failedAt, now)
}

func (e *prefetchEstimator) record(took time.Duration, messages int) {
	e.current.calls++
	e.current.messages += messages
	e.current.busy += took
	if e.current.busy >= PrefetchTarget/2*time.Duration(e.handlers) {
		e.previous = e.current
		e.current = sample{}
	}
}

func (e *prefetchEstimator) refreshIfStale(now model.Mono) {
	if !e.isQuick || now.Sub(e.refreshedAt) >= refreshInterval {
		e.Refresh(now)
	}
}

// Refresh brings the estimate up to date.
func (e *prefetchEstimator) Refresh(now model.Mono) {
	e.refreshedAt = now
	calls := e.previous.calls + e.current.calls
	busy := max(e.previous.busy+e.current.busy, 1)
	e.usualCall = busy / time.Duration(max(calls, 1))
	e.isQuick = calls >= quickCalls && e.usualCall < refreshInterval

	for len(e.failedAt) > 0 && now.Sub(e.failedAt[0]) >= failureWindow {
		e.failedAt = e.failedAt[1:]
	}
	messages := e.previous.messages + e.current.messages
	failed := min(e.previous.failed+e.current.failed, messages)
	perTarget := func(n int) float64 { return float64(n) * float64(PrefetchTarget) / float64(busy) }
	forFailures := min(perTarget(failed), float64(len(e.failedAt))/float64(e.handlers))
	e.perHandler = perTarget(messages-failed) + forFailures

	// A call that has outlasted the usual time by Target may take any time, so nothing waits for its handler.
	usualStart := now.Add(-e.usualCall)
	first, _ := slices.BinarySearch(e.running, usualStart.Add(-PrefetchTarget)+1)
	end, _ := slices.BinarySearch(e.running, usualStart.Add(PrefetchTarget)+1)
	e.due = end - first
	e.nextDue = model.Never
	if end < len(e.running) {
		e.nextDue = e.running[end].Add(e.usualCall - PrefetchTarget)
	}
}

// Idle returns the number of handlers without a call.
func (e *prefetchEstimator) Idle() int { return max(0, e.handlers-len(e.running)) }

// isStalled reports whether no handler is expected to take a message within Target.
func (e *prefetchEstimator) isStalled() bool { return e.Idle() == 0 && e.due == 0 }

// NextDue returns when Capacity next grows by the passing of time, or model.Never.
func (e *prefetchEstimator) NextDue() model.Mono { return e.nextDue }

// capacity returns how many messages may wait for the handlers.
func (e *prefetchEstimator) capacity() int {
	forIdle := float64(e.batch) + e.perHandler
	forDue := e.perHandler
	if e.batch > 1 {
		forDue = max(forDue, float64(e.batch))
	}
	return int(min(float64(e.Idle())*forIdle+float64(e.due)*forDue, maxMessages))
}

// Share returns how many messages one handler may have, running and waiting.
func (e *prefetchEstimator) Share() int {
	if e.batch > 1 {
		return int(min(float64(e.batch)+max(e.perHandler, float64(e.batch)), maxMessages))
	}
	return int(min(1+e.perHandler, maxMessages))
}

// Calls returns how many calls the handlers are expected to begin within Target, and at least one for each.
func (e *prefetchEstimator) Calls() int {
	if isMeasured := e.previous.calls+e.current.calls > 0; !isMeasured {
		return e.handlers
	}
	expected := float64(e.handlers) * float64(PrefetchTarget) / float64(max(e.usualCall, 1))
	return max(e.handlers, int(min(expected, maxMessages)))
}

// needsPull reports whether a consumer with that many waiting messages should ask for more. It lets half of its
// prefetch run down first, because a response carries whole batches however few of their messages it delivers.
func (e *prefetchEstimator) needsPull(waiting int) bool {
	lowMark := e.Idle() * e.batch
	if e.batch > 1 {
		lowMark += e.due * e.batch
	}
	return waiting < lowMark || (waiting < e.capacity() && waiting <= e.capacity()/2)
}
