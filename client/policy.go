package client

import (
	"math/rand/v2"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/internal/session"
)

// This file and session.Final are the retry policy that docs/reference/errors.md states. The TypeScript client has the
// same, and internal/testkit/linkcases tests both.

// isTransient reports whether a running producer, subscriber, stream or tail goes on after the error.
func (e *Error) isTransient() bool { return !session.Final(e.model()) }

// endsCall reports whether a call, or the start of a producer, subscriber or tail, fails at once with the error.
func (e *Error) endsCall() bool {
	// A wrong address is more likely than a cluster that is down as a whole.
	isUnreachable := e.Reason == ReasonNotSent && !e.unverified
	// Overload has a reason or a retry delay.
	isFixedLimit := e.Code == connect.CodeResourceExhausted && e.Reason == "" && e.RetryAfter == 0
	return !e.isTransient() || isUnreachable || isFixedLimit
}

// Retryable says whether the same call may succeed later, unchanged. It is false if the call's context has ended it.
func (e *Error) Retryable() bool {
	isContextError := e.Reason == "" && (e.Code == connect.CodeCanceled || e.Code == connect.CodeDeadlineExceeded)
	// The client had no token.
	needsSetup := e.Reason == ReasonNotSent && e.Code != connect.CodeUnavailable
	return e.isTransient() && !isContextError && !needsSetup
}

// backoff returns the pause after the error, which follows a number of earlier failures.
func (e *Error) backoff(failures int) time.Duration {
	ceiling := min(time.Second, 20*time.Millisecond<<min(failures, 6))
	return e.RetryAfter + rand.N(ceiling)
}
