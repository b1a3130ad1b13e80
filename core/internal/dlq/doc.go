// Package dlq has the rules for the messages of a dead-letter topic: which of them wait for an operator, how they
// are dismissed, how their loss is counted, to which partition a redrive returns them, and whether a filter
// drops them there.
//
// A dead letter waits while its offset is open (package outbox), even if a consumer has read it. Only a push or Pub/Sub
// subscription of the dead-letter topic is responsible for its letters, and reports them as its own backlog and losses.
//
// The partition's leader reads the catalog, and puts WaitingEnd into each command that deletes by retention. Apply
// therefore counts the same losses on every replica.
package dlq
