// Package diagnosis says in one sentence whether a subscription's work gets done, why not, and what to do. It is a pure
// function of the facts in a call.GetSubscriptionResult, so the API, the metrics and the simulator agree.
//
// Outcomes raise the alarm, and causes only explain it. The outcomes are in subject.outcomes, one file each:
//
//	waiting.go   the broker cannot deliver
//	failures.go  deliveries fail, or messages are given up
//	stopped.go   work has stopped
//	rates.go     the backlog gets older
//	queue.go     the same, by a deficit that shows only over minutes
//	loss.go      retention has deleted messages before they were handled
//
// An outcome that no cause explains is an alarm with the cause Unknown. Without an alarm, the result is a remark on
// what has not lasted long enough, or else OK.
//
// A diagnosis states only what is known. It suggests a skip only for a message that is known to be the cause.
//
// A Refusal or a Throttle amends the result for the API. Neither changes an alarm.
//
// Summaries quote the errors of handlers. The gateway has already removed those that the caller may not see.
package diagnosis
