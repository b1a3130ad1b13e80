// Package outbox publishes a message exactly once if, and only if, a SQL transaction commits.
//
// Enqueue inserts the message into a table, in the caller's transaction. Relay publishes the committed rows, in order
// per key, and deletes them. It works with PostgreSQL, MySQL 8, MariaDB 10.6 and SQLite, and imports no driver.
//
// Any number of processes may call Relay. A second table has one row, which names the active one and lists the batches
// that it may have published. Each change of that row is a compare-and-swap. A round of the active relay is:
//
//	read     the oldest committed rows, always from the start of the table
//	record   one batch per partition: its row IDs, and a producer epoch that no earlier round has used
//	publish  each batch, as the first of its epoch; meanwhile, read ahead
//	delete   the rows of the stored batches
//
// Invariants:
//   - A batch is recorded before it is sent. Any relay repeats it with the same partition, producer and epoch.
//   - A partition stores one batch per epoch, and none of an older epoch. It remembers a named producer's last epoch
//     without a time limit. So neither a successor nor a frozen relay that wakes up can store a batch twice.
//   - A batch that may be stored stays recorded until the broker has confirmed it. Its topic gets no other batch.
//   - No position is kept, so a transaction that commits late is not skipped.
//   - The relay holds no lock between two statements, so a frozen one blocks neither Enqueue nor its successor.
package outbox
