package consumergroup

// The code in assignment*.go decides which member of a Kafka group gets which partition, for the protocols in which the
// coordinator does that. It knows nothing of sessions, requests or raft.
//
//  1. A Resolver turns the members' subscriptions into topics of the catalog.
//  2. An Assignor computes each member's target from those and from the previous targets.
//  3. Member.Reconcile moves one member toward its target, in step with its heartbeats.
//
// Only a leader runs the first two steps, and it replicates the result, so they may change between releases.
// Reconcile runs in Apply: its behavior is frozen with its cluster version.
//
// # Invariants
//
//   - Each partition of a subscribed topic is in the target of exactly one subscriber.
//   - Reconcile gives a member no partition that another one holds.
//   - A member holds a partition until it has reported that it does not own it.
