// Package push is the state machine that delivers one push subscription. It is a consumer in
// shared mode with detached leases, so the coordinator provides backoff, attempt limits and dead
// letters, and two workers of one subscription may overlap. It has no clock and does no I/O: a node
// runs it against HTTP, and the simulator against a simulated endpoint.
//
// The caller must:
//
//  1. Call Poll at first, after every other call, and at the time that Poll last returned.
//  2. Execute each Call and pass its outcome to CallDone. A call that is canceled early can lose
//     leases, which uses up an attempt of their messages.
//  3. Post each Message in one request, give up after Timeout, and pass the outcome to RequestDone.
//
// The caller can omit Poll from the time that TurnOver is true until it calls Resume.
//
// Invariants:
//
//   - A message is acked only after the endpoint accepted it.
//   - With key order, a key has one request in flight, and a message is posted only after the
//     earlier ones of its key were accepted or dead-lettered.
//   - A request starts only if the message's lease outlasts the request's timeout.
//   - A message that was not posted, or for which the endpoint was unavailable, is returned without
//     using an attempt. Only in the second case does its nack carry an error, and the message backs off.
//   - A broken connection uses an attempt only if the message was isolated. One isolated message is
//     in flight at a time.
//   - No request starts during a Retry-After.
//
// Whose fault any other failure is, the subscription's circuit breaker decides, with the endpoint as its member.
package push
