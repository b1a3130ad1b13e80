// Package refmodel is an executable specification of the client API: topics, subscriptions,
// producers, delivery, leases, attempts, membership, dead letters, redrive, scheduled messages,
// access and restores. It does not cover retention, expiry, quotas, upgrades, or
// requests with an unknown outcome; the history check and the contracts do.
//
// Check decides whether a History could have come from the specification. It bounds every value
// and time from both sides: a message must be neither redelivered early nor withheld from a pull
// that waits for it, and a request must fail if and only if the manual gives a reason.
// For example, outside faults and elections a shared lease must end within 50 ms of its deadline,
// and a waiting pull must return within 350 ms once it has a message, or a second later after a
// change of settings.
//
// The specification is nondeterministic where a client cannot know more:
//
//   - Porcupine orders overlapping calls. A pull is two operations, its start and its response.
//   - A timer is a window of time. While it is open, both outcomes are possible states.
//   - The broker acks filtered and dead-lettered messages by itself. Such a message is possibly
//     acked until a response shows which is true.
//   - A subscription whose deliveries are unknown, for example after a pull was canceled as
//     messages arrived, has only its members checked until all its partitions are reset by a seek.
//
// The caller's duties:
//  1. Record every call, each with a definite outcome. Only a pull may be canceled.
//  2. Let a member have one pull at a time, and end it before the member leaves.
//  3. Overlap only reads and calls to a subscription's coordinator. A change of metadata
//     ends when all nodes have applied it, unless the next request must see it at any node.
//  4. Use one coordinator group, equal clocks, no expiry or retention that takes effect, and
//     DeadLetterTopic, with one partition, for dead letters alone.
//  5. Report disturbances, failovers, partition assignments, restores and the broker's copies.
//     While messages are due, send only calls that list or cancel them.
package refmodel
