// Package breaker is the circuit breaker of a subscription. It tells an outage of the consumer, in which different
// messages fail and none succeeds, from a poison message, which fails while others succeed.
//
//	closed -> open           State.Tripping has held for a second, and older deliveries have ended or had 30 seconds
//	open -> recovering       a probe is acknowledged
//	recovering -> closed     the delivery rate has doubled for about five seconds
//	recovering -> searching  in place of opening again within 20 seconds, until each message has had a try
//	searching -> closed      a message is acknowledged
//	searching -> open        each has had one, the 20 seconds are over, or maxQuick were delivered
//
// A burst of bad messages looks like an outage, so the breaker must find the good messages behind it. Probes therefore
// prefer untried messages (probes.go). Once one succeeds, a search delivers the other untried ones first.
// Once every message has failed, each is probed again every ten seconds, as far as the rate of probes allows.
//
// State is replicated: a coordinator's Apply changes it, so its rules and constants are part of cluster version 6.
// Gate is the leader's memory, and decides when messages may be delivered. A recovering or searching breaker is a
// closed State whose Gate still limits the rate, so a failover ends both early.
//
// A push worker judges HTTP outcomes by itself (core/push), and shares the Schedule of probes.
//
// Invariants:
//
//   - Between two successes, failures and the breaker together dead-letter at most Budget messages.
//   - While the breaker is open, no failure uses an attempt, and there are at most five probes a second.
//   - No failure uses an attempt while State.Tripping holds either, which includes a search.
//   - Only a probe's success closes the breaker. Older deliveries may have succeeded before the outage began.
package breaker
