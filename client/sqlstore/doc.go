// Package sqlstore makes what a message does to an SQL database happen exactly
// once, although messages are delivered at least once.
//
// It owns one table in the user's database with a row for each partition of a
// subscription: the offset of the next message to apply, and the generation of
// the latest delivery that was seen. The row moves in the transaction that holds
// the message's effects, so there are both or neither:
//
//	begin
//	  move the row from offset o to o+1, if it is at o and not of a later generation
//	  what the message asks for
//	  the same for the partition's next messages, if any are waiting
//	commit
//	ack
//
// A key-ordered subscription also has a table of the offsets after that row; see key_ordered.go.
//
// Duties and invariants:
//   - The row is the truth, the broker's cursor follows it: a message is acked
//     only after the commit. A crash before the commit leaves nothing; one after
//     it, with or without the ack, leaves a message that comes again and is
//     found to be applied.
//   - Row and handler are in this order: the row's lock is held while the handler
//     works, so two members never apply the same message.
//   - No member waits for that lock with its other partitions, and the server ends the
//     transaction of a frozen one after Config.IdleTimeout.
//   - A failure uses an attempt only if the database still works. A transaction whose
//     outcome is unknown is repeated, and the row then tells.
//   - A generation only rises in the row. A member that lost its partition and does
//     not know yet is fenced as soon as the new owner has seen a message: it gets
//     ErrFenced, its transaction is rolled back, and nothing is acked.
//   - Nothing is left out in silence: when the broker's cursor is ahead of the row,
//     as after the database came back from a backup, what lies between is fetched
//     and applied first, also in a partition without new messages.
//     Where the broker leaves messages out on purpose, by a filter, as dead letters or by a
//     discard, the row follows the broker; see given_up.go. It passes the gaps of a
//     compacted topic once a fetch has shown that they are empty, and likewise
//     the dead letters that were redriven only to another subscription.
//     If the handler fails on a fetched message, only its partition waits.
//   - The first Run writes a row for every partition, so that any later backup
//     says where each one stood. Rows with a negative partition record that.
//   - Rows name the subscription's id and cluster. One that was deleted and made again under
//     its name does not go on with them: that is ErrReplaced.
//
// Only effects in the same database are covered. It detects PostgreSQL, MySQL, MariaDB
// and SQLite. In ordered mode it also works with another database whose transactions isolate
// at READ COMMITTED or above and which locks a row that it updates. No driver is imported here.
//
// Offsets count messages of a partition from 0; ranges are [from, to).
package sqlstore
