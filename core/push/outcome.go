package push

import "time"

// Result classifies the end of a request.
type Result uint8

// Results.
const (
	// Accepted acks the message.
	Accepted Result = iota
	// Rejected is any other response. It is a nack, which the subscription's circuit breaker judges like any other.
	Rejected
	// Unavailable means that the endpoint has not looked at the message: it could not be reached, or has asked for fewer
	// requests. It uses no attempt.
	Unavailable
	// Ambiguous is a request without a response. It is a nack too.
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
	// Unreachable, with Unavailable, means that there was no connection.
	Unreachable bool
	// RetryAfter, with Unavailable, stops all requests for that long.
	RetryAfter time.Duration
}
