// Package tail is the state machine that reads all partitions of a topic without a subscription. It waits for the
// partitions that are at their end in one poll, and reads the others in turns. It has no clock and does no I/O: a node
// runs it for the Tail RPC, and the simulator as a client.
//
// The caller must:
//
//  1. Call Poll at first, after every other call, and at the time that Poll last returned.
//  2. Execute each Call within its Timeout, and pass its outcome to CallDone. A read whose messages the caller
//     cannot keep goes to Postpone instead.
//  3. Deliver each Update before it calls the Reader again. The consumer thereby sets the pace.
//  4. Stop when Effects is done or has an error. If that is retryable, a new Reader can go on at any node.
//
// Invariants:
//
//   - The first Update has no messages, and a position for every partition.
//   - An offset that a position passes is in that Update's Ranges or Skipped, or else the filter excludes it or
//     compaction has removed it. A Reader that starts at the latest positions therefore has no gap and no repeat.
//   - Positions move back only once, in the Update that ends a rewind. No Update before it has messages.
//   - CaughtUp implies that the positions have passed every message that was acknowledged before the Reader began
//     which found the ends.
//   - All messages are from the topic with one ID.
//   - At most four reads are in progress, and at most two of them in partitions whose last read failed.
//   - A partition with a backlog is read once before any other is read twice.
package tail
