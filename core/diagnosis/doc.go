// Package diagnosis says in one sentence whether the work of a subscription or a consumer group gets done, why not, and
// what to do. It is a pure function of a description, so the API, the metrics and the simulator agree.
//
// Three questions raise an alarm. Their thresholds are in core/call/thresholds.go.
//
//  1. Has a message that could be handled now waited too long (overdue.go), or does the backlog keep growing
//     (growth.go)? A message that the broker cannot deliver has waited too long at once.
//  2. Is the circuit breaker open, or does a large share of the work fail (failures.go)? A group reports no failures.
//  3. Was something lost (loss.go)?
//
// The other files put the facts of a subscription or a group into the terms of those questions, and explain the answer.
// An alarm that nothing explains has the cause Unknown. Without an alarm, the result is a remark on what has not lasted
// long enough, or else OK.
//
// A diagnosis states only what is known. It suggests a skip only for a message that is known to be the cause.
//
// A Refusal, a Throttle or DeadLetters amend the result for the API. None changes an alarm.
//
// Summaries quote the errors of handlers. The gateway has already removed those that the caller may not see.
package diagnosis
