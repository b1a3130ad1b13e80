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
//
// # When the table and the broker disagree
//
//   - After a crash or a backward seek, Run acks the applied messages without calling the handler. With key ordering,
//     a seek also retries a message that became a dead letter in the last ten seconds of Run, so dismiss that letter.
//   - After a restore of the database, Run fetches and applies the missing messages within ten seconds. With key
//     ordering, stop the workers for the restore, or newer messages can come first. With a filter, Run notices
//     nothing, so seek to the table's offsets before you start the workers.
//   - Run leaves out the dead letters and discarded messages among the missing ones, so that a redrive applies a dead
//     letter once. The broker remembers the last 10,000 runs of them, divided among the partitions, and forgets those
//     that a seek delivers again. Before those runs, Run leaves out all missing messages and logs an error. It also
//     leaves them out, without an error, if the table or the cluster version is from before 0.8.0.
//   - A redrive for another subscription leaves a gap. Your own loop around Apply then gets a GapError, and fetches
//     the gap with FetchRequest.Subscription set.
//   - If the table has no rows, Run starts at the broker's cursors. If the rows vanish during Run, it applies all
//     messages again or fails.
//   - After ErrReplaced, seek to the first messages that the database lacks, and call Forget.
//
// # Transactions
//
//   - A transaction takes messages of one partition, up to Config.MaxBatch or for 100 ms. A handler's error, Nack or
//     Reject rolls it back.
//   - After a worker has frozen for Config.IdleTimeout, its partition resumes a second later. With key ordering, the
//     other partitions go on only until the locked one fills the member's max_in_flight_per_member. On SQLite, all
//     writers wait for the frozen process.
//   - After a deadlock or a serialization failure, the transaction is repeated up to 20 times without using an
//     attempt. A message uses one if it loses three connections in a row while the database works.
//   - If a worker dies after the commit of a message's last attempt, the message can also become a dead letter. A
//     redrive then applies it again.
//   - With key ordering, the table tapedeck_cursor_applied has a row per message until ten seconds after the
//     partition's cursor has passed it.
//   - PgBouncer works in transaction mode. If it does not track prepared statements, give pgx
//     default_query_exec_mode=exec.
//   - On MySQL and MariaDB, your tables must use InnoDB, and the handler must run no DDL. The store changes
//     wait_timeout and innodb_lock_wait_timeout for the time of a transaction. The tests run on MariaDB, not on
//     MySQL, where each try for a locked partition delays the others by a second.
package sqlstore
