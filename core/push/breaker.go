package push

import (
	"time"

	"github.com/tapedeck/tapedeck/core/breaker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// pauseAfter is the number of consecutive endpoint failures that pauses delivery.
	pauseAfter = 3
	// minPause is the delay before the first probe of a paused worker.
	minPause      = 250 * time.Millisecond
	maxRetryAfter = time.Minute
	// maxSuspects bounds the remembered failures. Forgetting one costs a request, but no attempt.
	maxSuspects = 4096
)

// Result classifies the end of a request.
type Result uint8

// Results.
const (
	// Accepted acks the message.
	Accepted Result = iota
	// Rejected means that a working endpoint refused this message. It uses an attempt.
	Rejected
	// Unavailable is a failure that no message can cause. It uses no attempt.
	Unavailable
	// Ambiguous is a failure that the endpoint or the message may have caused, such as a timeout.
	// It uses an attempt only if the message failed so before, and the endpoint accepted another since.
	Ambiguous
)

// Outcome is the end of a request.
type Outcome struct {
	Result Result
	// Error describes a failure for the status and the diagnosis.
	// Detail is part of the response, for the dead letter only.
	Error, Detail string
	// Broken, with Ambiguous, means that the connection failed before a response. The message may have crashed the
	// endpoint, but so may a concurrent one, or the endpoint may have closed an idle connection.
	Broken bool
	// RetryAfter, if set with Unavailable or Ambiguous, pauses delivery at once and for that long.
	RetryAfter time.Duration
}

// suspect is a message with an ambiguous failure.
type suspect struct {
	failedAt uint64 // endpointBreaker.started at its latest one
	broken   bool   // it has had a broken connection
}

// endpointBreaker is a circuit breaker that tells an endpoint's failures from those of single messages.
type endpointBreaker struct {
	started      uint64 // requests, which are numbered from 1
	lastAccepted uint64 // the highest number among the accepted requests
	suspects     map[call.PartitionOffset]suspect

	failures int              // of the endpoint, since its last answer
	schedule breaker.Schedule // active while the worker is paused
	probe    *Message         // in flight
	// heldUntil is the end of the endpoint's Retry-After. No request starts before it.
	heldUntil model.Mono
}

func (b *endpointBreaker) paused() bool { return b.schedule.Active() }

// record takes a request's outcome and reports whether it uses an attempt of the message.
func (b *endpointBreaker) record(now model.Mono, m *Message, o Outcome) (counts bool) {
	probed := b.probe == m
	if probed {
		b.probe = nil
	}
	switch o.Result {
	case Accepted, Rejected:
		if o.Result == Accepted {
			b.lastAccepted = max(b.lastAccepted, m.request)
		}
		delete(b.suspects, m.PartitionOffset)
		b.failures = 0
		// A response during a Retry-After belongs to an earlier request, so it does not show that the limit has ended.
		if now >= b.heldUntil {
			b.schedule = breaker.Schedule{}
		}
		return o.Result == Rejected
	case Ambiguous:
		previous, failed := b.suspects[m.PartitionOffset]
		counts = failed && b.lastAccepted > previous.failedAt
		if o.Broken && !m.Isolated {
			counts = false
		}
		if !failed && len(b.suspects) >= maxSuspects {
			clear(b.suspects)
		}
		b.suspects[m.PartitionOffset] = suspect{failedAt: b.started, broken: o.Broken || previous.broken}
	}
	if !counts {
		b.failures++
	}
	if probed && b.paused() || !b.paused() && (b.failures >= pauseAfter || o.RetryAfter > 0) {
		b.schedule.Postpone(now, minPause)
	}
	if o.RetryAfter > 0 {
		b.heldUntil = max(b.heldUntil, now.Add(min(o.RetryAfter, maxRetryAfter)))
	}
	b.schedule.Next = max(b.schedule.Next, b.heldUntil)
	return counts
}
