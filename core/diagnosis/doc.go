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
// The manual gives the main thresholds of the alarms. These are the others:
//
//   - A share of failures needs at least ten failures or dead letters. If three messages fail and none succeeds, the
//     alarm starts after 10 seconds, or when the circuit breaker opens.
//   - A subscription's backlog gets older if its oldest message is 30 seconds old and has waited 15 seconds for a
//     handler, and the backlog has grown by ten messages in 30 or 90 seconds. It also does if ten messages are queued
//     for a minute, and the backlog has grown over five to ten minutes and does not drain.
//   - A consumer group is too slow if its backlog is 30 seconds old and has lately grown by ten records, or is two
//     minutes old and has ten. Each member is judged over all its partitions.
//   - A group without a commit is stuck once its members have restarted three times, over at least a minute and less
//     than 10 minutes apart.
//
// A diagnosis states only what is known. It suggests a skip only for a message that is known to be the cause.
//
// A Refusal or a Throttle amends the result for the API. Neither changes an alarm.
//
// Summaries quote the errors of handlers. The gateway has already removed those that the caller may not see.
package diagnosis
