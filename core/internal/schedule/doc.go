// Package schedule holds messages back until they are due.
//
// A topic's scheduled messages are records in the only partition of its staging topic
// (model.StagingName). A message's ID is the offset of its first record. It is pending while that
// offset is open (package outbox); a release or a cancellation closes it. That bitmap is the only
// replicated state, so neither the order of releases nor any clock can lose or repeat a message.
//
// The partition's leader runs a Releaser. It keeps the messages that are due next in a window of
// bounded size, and for each chunk of the log the earliest due time of the others. A pass over the
// chunks refills the window. When the start of the log is mostly finished messages, the Releaser
// appends copies of the pending ones and trims it.
//
// Copies and releases go on while low disks stop publishes. Releases pause first, so that the copies
// find room (package diskspace).
//
// The log is evicted under its topic's local retention. While the object store is unavailable, the messages
// that sort before all evicted ones are still released (outage.go). A new leader must first read the whole log.
//
// Any node's gateway can call List and Cancel (requests.go), after its permission check. It appends new messages
// itself, because they pass the checks of a publish.
//
// Invariants, which audit.go checks as far as the leader knows the log:
//   - A message is released only once the median of the nodes' clocks has reached its due time.
//   - Messages that are pending together are released in the order of due time, then ID.
//   - Every pending message has a record in the log. With an object store, a record is trimmed
//     only after its copy is uploaded.
//   - A pending message that was indexed is in the window, or sorts no earlier than both
//     Releaser.unloaded and the earliest key of a chunk that holds it.
//   - A message whose records are all in lost objects (lost.go) is exempt from the order and delays no other.
//     It stays pending, and the log is not trimmed, until it is readable again or canceled.
//
// The topics with a message due within ten minutes share the node's memory for windows equally, up to
// 16 MiB each. A message that exceeds the share is loaded when it is due. Reads and transfers wait for
// node-wide budgets (memory.go). The bitmap takes at most 12 MiB on each replica.
//
// Unlike a position in the order of due times, the bitmap makes cancellations and counts exact. It costs about three
// bits per message.
package schedule
