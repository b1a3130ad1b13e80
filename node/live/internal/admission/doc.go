// Package admission divides a node's memory and file descriptors into budgets, shares those among clients, and
// refuses the requests and responses that exceed them. Every listener takes these steps in order:
//
//  1. It authenticates the caller, which determines the Client that is charged.
//  2. It authorizes the expensive part: a request above SmallRequestBytes, or a Kafka batch.
//  3. It charges a Hold, as the bytes arrive and before they expand. An announced size reserves nothing.
//  4. It decodes the request, and keeps the hold until the call ends.
//  5. It reserves room for the response before building it, or else takes a turn (Control.BeginUnsized).
//
// The charge is the request's size after gzip decompression, plus 384 bytes per list entry and 64 bytes
// per attribute. Entries are counted before the request is decoded. Two responses per compute worker are
// decoded at once, but only one above 4 MiB (two with 16 workers). The core's oversized jobs and the largest Kafka
// batches wait for that same turn (TakeTurn). HTTP headers are charged before step 1, as they arrive.
//
// TestIntegrationRequestCosts in node/live checks the cost of every request type against its charge, and the
// tests beside it check the live heap under stored batches and bursts. "make request-costs" runs them at full size.
//
// # Memory
//
// docs/reference/limits.md has the largest budgets. The internal queues and caches get these shares of
// the memory limit:
//
//   - Received peer packets: 1/16, from 16 to 64 MiB. Further packets are dropped and sent again.
//   - Records waiting for the journal: 1/16, from 16 to 128 MiB. Further writes are throttled.
//   - Batches waiting for segment files: 1/16, from 16 to 64 MiB. Further publishes are throttled.
//     In these two queues, records below 64 KiB have the same amount again for themselves.
//   - The journal since the last checkpoint, which is read into memory at startup: 1/64, from 4 to 64 MiB,
//     or up to 4 times that with over 256 partitions or heavy publishing, or three times the size of a
//     checkpoint above 1 MiB. A checkpoint then starts.
//   - Recent messages: 1/8 or what the other budgets leave, from 4 to 256 MiB, and 4 MiB per partition. Older ones
//     are read from disk. A --recent-memory other than 256MiB overrides the share.
//   - Stored batches above 64 KiB that are read in parts: a quarter of the cache of recent messages, up to 32 MiB
//     or one batch. Decompressed batches: 1/16, from 16 to 128 MiB, or one batch. These two caches keep a small pull
//     from reading or decompressing its whole batch again. They drop the least recently used.
//   - Scheduled messages that are being released or copied: 1/32, from 8 to 64 MiB, or one message. Topics wait
//     in order. Those due within 10 minutes have their own budget, which is divided equally among their topics.
//   - The keys of each of the two compaction passes: about 1/64, from 4 to 64 MiB, which is 196,608 to 3,145,728
//     keys. Another pass takes the rest.
//   - Downloads from the object store: 1/16, from 16 to 128 MiB. The least recently used are dropped, or reads wait.
//     Uploads use up to 32 MiB more.
//   - Messages held for push: 1/32, from 8 to 256 MiB. Package pusher divides them.
//
// Batches above 64 KiB that are being replicated get 1/64 of the memory limit, from 4 to 16 MiB or one batch, and
// half of that per partition. Further ones wait for up to 5 s, and are then throttled. A node without a replica
// receives the whole of such a batch for every small pull from it.
//
// Kafka batches that are being converted or stored get 1/32, from 16 to 256 MiB. Further ones wait, and get
// REQUEST_TIMED_OUT at the request's timeout.
//
// Large Kafka logins, large HTTP headers and concurrent health checks get 1/128, from 2 to 32 MiB. Further logins
// wait, and a connection that has not logged in after 30 s is closed. HTTP requests are throttled, or their
// connection is closed.
//
// Kafka fetch sessions, at about 320 bytes per partition, get 1/64, from 4 to 128 MiB. Beyond that, idle sessions are
// evicted, or the client gets none.
//
// Scheduled messages that are due soon get 1/32, from 8 to 256 MiB, and 16 MiB per topic. Beyond that, releases can
// be late if the due times are in random order.
//
// # File descriptors
//
// The process's hard limit is divided in this order:
//
//   - The journal, locks, outgoing peer connections and pprof: 1/16, at least 24 plus 4 per node.
//   - Object store requests, if there is a store: 1/4, at most 64. Further requests wait.
//   - Push requests, if push is allowed: 1/8, at most 2,048 and one per MiB of memory. Beyond that, each
//     subscription gets a lower concurrency, and then subscriptions take turns.
//   - Incoming peer connections, health checks, metrics and connections before their first request: 1/8,
//     at most 2,048 and one per MiB of memory. New connections wait, and the oldest is closed once it is 1 s old,
//     but never a peer's.
//   - Segment and checkpoint files: 3/8 of the rest. An idle file is fsynced, closed and reopened on demand.
//   - Client connections: 5/8 of the rest.
package admission
