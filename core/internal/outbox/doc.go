// Package outbox copies messages from one partition's log to others exactly once. The release of
// scheduled messages and the redrive of dead letters both use it. Dead-lettering follows the same steps
// and shares Resolve, but keeps its outbox in the coordinator, where one entry also acks the message.
//
// Every offset of a partition starts open. One log entry (call.Transfer) closes offsets and puts the
// batches made from them into the replicated outbox. The leader appends those batches to their
// partitions, and a second entry empties the outbox. A new leader sends the same bytes again.
// The offsets of dead letters are closed only by the second entry (see letters.go).
//
// Targets deduplicate as for any idempotent producer, and forget as late (model.ProducerExpiry). The
// producer ID is derived from the source's raft group and is never issued to a client. Each batch
// has an epoch of its own, so the source keeps no sequence per target. The sequence field is thus
// free, and names the only subscription that receives the batch, if there is one (Audience).
//
// Invariants:
//   - The outbox holds the batches of at most one transfer, or of two after a recovery.
//   - A batch is sent only after all earlier ones to its partition are stored, so FENCED means stored.
//   - A closed offset stays closed, unless a restore loses the offset itself, or a recovery its transfer.
//
// One release or redrive step transfers up to 1 MiB, or one message. A redrive step examines at most
// 1,000 messages. Their callers limit the steps that a node runs at once.
package outbox
