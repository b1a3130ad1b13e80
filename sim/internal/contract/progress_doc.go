package contract

// The code in progress*.go checks that one subscription's work gets done. It compares the messages in the log with the calls
// of the handlers, and never asks the coordinator what is deliverable. It knows no client library.
//
// A message is startable if order, backoff and a pause allow a handler to start it. While the cluster is healthy:
//
//   - A startable message does not wait MaxWait beside a member with an idle handler that may take it. A busy
//     member's buffer is no excuse.
//   - A member is not idle for MaxWait while there are startable messages, even if each of them waits only briefly.
//   - With a circuit breaker, both rules apply only to messages that would succeed, and allow MaxWaitWithBreaker.
//   - No handler starts later than MaxPauseDelay after a pause.
//   - A bad message fails only a few batches, and takes no good message to the dead letters.
//   - In shared mode, one broken member does not use up the attempts of a message.
//   - With a circuit breaker, an outage dead-letters at most ten messages. An open breaker makes at most five calls a
//     second, and dead-letters only a message for which another one waits.
//
// exceptions.go has the cases in which a message may wait longer.
//
// Judge compares a diagnosis with the same state: work that has stopped or is being lost is an alarm, a healthy
// subscription has none, and a message that is blamed is the cause.
//
// The caller must:
//
//  1. Report each message with Publish, before a member can receive it, and its end with GiveUp or DeadLetter.
//  2. Report what each member receives, drops, starts and ends.
//  3. Report pauses, outages and failures of the cluster.
//  4. Call Check about once a second.
//  5. Keep the backlog below the subscription's limits. The monitor does not model them.
