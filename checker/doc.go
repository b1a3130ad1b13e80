// Package checker judges what a cluster did from what its clients saw.
//
// It owns histories (what clients called and what they were answered), the
// verdicts drawn from a finished history (black box), models for porcupine (is
// one small partition's history linearizable?), and invariants that a simulator
// feeds while it runs (white box). It knows nothing of the broker's inside but
// its ids, so a history of any other system can be judged, too.
//
// # Duties
//
//   - A verdict is drawn from the history and the final state alone, in linear
//     time but for sorting, the same for the same input.
//   - An unknown outcome is an open interval: the operation may have happened at
//     any moment after its call, or never. No verdict fails on the strength of
//     something that may merely have happened.
//   - OK, Failed and Undecided are three results. What could not be judged (no
//     final log, an unknown start, budget spent) is Undecided, never OK. A verdict
//     on a feature that the history does not use has Checked 0, and is no claim.
//
// # What a recorder must do
//
//   - One Op per partition: a request that falls into several partitions becomes
//     several ops with the same interval. A retry of a publish is an op of its own.
//   - Payload ids are unique per message; the retries of a message share its id.
//   - Outcome OK: answered yes. Refused: answered with an error that promises it
//     did not and will not happen. Unknown: everything else (timeouts, lost
//     connections, UNKNOWN_OUTCOME).
//   - A topic or subscription that is deleted and made again is another one: name
//     it otherwise (such as "orders#2").
//   - Of a batch that was read, only the messages asked for are noted.
//   - Clients ack only what they were given, without gaps; an ack that reaches
//     further is marked blind. A pull without an answer gives its client nothing.
//   - Times are read from one clock for all clients.
//
// # Files
//
// A history is written as JSON lines, one object each, fields in snake case
// (docs/reference/histories.md is the introduction for those who write recorders):
//
//	{"client":1,"call":5,"return":9,"outcome":"ok","publish":{"topic":"orders","partition":0,
//	   "messages":[{"key":"a","payload":17}],"offset":3}}
//	{"client":2,"call":7,"return":null,"outcome":"unknown","ack":{"subscription":"orders/s",
//	   "member":"m1","generation":2,"partition":0,"next":4}}
//	{"log":{"topic":"orders","partition":0,"log_start":0,"high_watermark":1,
//	   "messages":[{"offset":0,"payload":17,"append_time":1000}]}}
//	{"cursors":{"subscription":"orders/s","partitions":[{"partition":0,"offset":4}]}}
//	{"drained":true}
//
// (folded here: a line is a whole object, and an object one line).
// The first kind are operations, in order of their calls; the others are the
// final state and come last. A log may be continued by further log lines of the
// same partition. A missing or null return is open. A line has at most 16 MiB.
// Read rejects a file that lacks a field which a verdict needs. These may be
// left out, and then are 0: client and partition, if the history has no other;
// epoch and sequence; the partition of a pulled message; and log_start, in a
// fetch or in a log that begins at offset 0. Without generation or delivery, a
// history is undecided if only they could tell two owners or deliveries apart.
// An unknown field causes a warning, or an error if it resembles a missing one.
//
// # Units
//
// Call and return are nanoseconds on the history's clock (Moment); append times
// are nanoseconds since the Unix epoch (model.Wall). Ranges are [from, to).
//
// # Fields
//
// history.go and final.go describe the fields. These have further rules:
//
//   - reason is the error text. NOT_FOUND means that the topic or subscription did not exist. With THROTTLED, a
//     refused ack of several offsets may have partly succeeded.
//   - A pull's generation rises with each seek or change of a partition's owner. If one pull has it, all later ones
//     must have it. Repeating a pull_sequence repeats its response.
//   - An ack can have offsets only if the history has the subscription's create. If the broker does not return the
//     new cursor, record next. The cursor is optional for offsets with shared or dead_letters.
//   - In shared mode, a nack's delay needs its delivery.
//   - Without kept, a topic's messages may be deleted at any time. With filtered and no tag, any message may stay
//     undelivered.
//   - A log of several lines has the first log_start and the last high_watermark. Further cursors lines continue the
//     list.
//   - The check for drained leaves out subscriptions that were deleted or can expire, and partitions with a seek of
//     unknown outcome.
//   - A fault line has tag (a row label such as n1), from, to and text, and only annotates the picture.
//
// # Verdicts
//
//   - lost write: an acknowledged message is not at its offset in the final log, or compaction removed a message that
//     had to stay, or a message was dropped as a repeat of one with another id.
//   - phantom write: the log has a message that was never published or was rejected.
//   - gap: an offset is missing inside a log or response.
//   - inconsistent offsets: one offset held two different messages.
//   - reordered: one producer's messages for a key are stored out of order.
//   - key in two partitions: a key is in two partitions although the partition count never changed.
//   - append time back: a later offset has an earlier append time.
//   - duplicate: an idempotent producer's message is stored twice, or a partition has stored one id twice within the
//     id_window.
//   - fenced producer: an older epoch wrote after a newer one.
//   - good batch refused: a batch got a sequence error although its predecessor was acknowledged.
//   - retention too early: a message was deleted before its retention time.
//   - log start back: a current response shows a lower log start than an earlier response.
//   - read of the future: a message was read above the high watermark, before it was published, or although it later
//     vanished.
//   - high watermark back: a current response shows a lower high watermark than an earlier response.
//   - non-monotonic pull: a member received older messages without a cause for redelivery.
//   - skipped message: a message between two deliveries was omitted.
//   - unseen message: a drained subscription never delivered a message.
//   - unwanted message: a delivered message does not match the filter, or was redriven for another subscription.
//   - two owners: two members received from one partition in the same generation.
//   - cursor back: a cursor is below a successful ack.
//   - ack after seek: an ack for a delivery before a seek took effect after it.
//   - stale ack: an ack from a partition's former owner took effect.
//   - refused ack took effect: a rejected ack moved the cursor.
//   - redelivered after ack: a message was delivered after it was successfully acked.
//   - seek wrong: a seek or a subscription's creation left a cursor at the wrong position.
//   - two holders: a message was redelivered before its lease could have expired, or is twice in one delivery.
//   - key order: a message went to a member that did not hold its key's previous message, or was acked after that one
//     was nacked with behind.
//   - attempts wrong: a delivery was not counted, the limit was exceeded, or the count rose more than nacks and
//     expired leases explain.
//   - subscription expired early: a subscription expired before its idle period ended.
//   - lost message: a drained subscription passed a message that was neither acked by its holder, dead-lettered, nor
//     given up and counted as discarded.
//   - dead letter twice: a message was dead-lettered more than once without a seek in between.
//   - dead letter early: a message was dead-lettered with attempts remaining, and without a reject.
//   - redelivered early: a nacked message was delivered before its delay ended.
//   - last attempt not isolated: with isolates, a message that was never nacked had its last attempt in a response
//     with other messages.
//   - not linearizable: no sequential order explains the responses about a log, a producer's sequences or epochs, a
//     cursor, or the existence of a topic or subscription.
package checker
