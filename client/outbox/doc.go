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
//
// With pgx, open the outbox with stdlib.OpenDBFromPool, and pass your pgx.Tx to EnqueuePgx. PgBouncer works in
// transaction mode. The relay looks for rows every 100 ms, and needs the permission to publish to each topic.
//
// # Limits
//
//   - A relay that returns after any time stores no row twice, as long as the partition remembers its producer among
//     the newest 10,000. After seven days, the partition's leader must also run 0.8.0 or later.
//   - If a topic is missing or not permitted, or one of its partitions is unavailable, that topic's rows wait and the
//     others go on. An unavailable partition can delay each round by six seconds.
//   - A refused row holds up only its key; see RowError. Beyond 1,000 such keys, it holds up its topic. So do refused
//     rows whose last publish had no response, as after a lower size limit.
//   - When a topic gains partitions, keys move within ten seconds, which breaks their order as for any producer.
//   - If the database loses commits, in a restore or a failover to an asynchronous replica, the rows that it has
//     again are published again. The messages of lost transactions stay published.
package outbox
