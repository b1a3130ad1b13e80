// Package engine is the runtime of a live node: the event loop around node.Host, the workers that
// execute its effects, and the node's lifecycle. It makes no decision of the protocol.
//
// Invariants:
//   - One goroutine at a time touches the Host and the table of requests in progress. The exception
//     is DoJournal, which only the journal's goroutine calls.
//   - A step never blocks. Requests beyond the queue's limit are THROTTLED and packets beyond it are
//     dropped. Completions are never refused; the core bounds the work that it starts.
//   - Clients share the loop's time equally (fairQueue). Packets, completions and timers wait for at most one
//     slice of requests, or one request.
//   - Heartbeats wait for nothing. While the loop is late, a timer repeats them for a limited time (repeater).
//   - Everything queued for the journal is written together, with one sync.
//   - The work for one group's segments runs in order, one item at a time.
//
// model.Mono counts from one second before the start.
//
// # Fast paths
//
//   - If the loop is idle, the receiving goroutine runs the step and sends small packets itself,
//     which saves a thread wakeup.
//   - Large batches are written concurrently by partition, and synced together with the journal, so a
//     publish waits for one fsync.
//   - Segments are fsynced concurrently with appends, so a checkpoint does not pause publishing.
//   - Packet checksums are derived from batch checksums or verified outside the loop.
//   - Commit notifications and the responses to them wait for the next packet (core.Timing.Tell), so a
//     single message needs four packets instead of eight. A consumer at a follower's node adds one.
//   - Journal records that need no sync, and small batches for a segment, are written later in groups
//     (package node), which saves a thread wakeup for each.
//   - Buffers for segment reads, packets and the Go client's responses are not cleared before the read.
//   - Batches are encoded and decoded in place, and cached ones of 64 KiB or more go to the socket in one
//     writev; see go test -bench Call ./net/callnet. A producer's batch limit includes the headers, so
//     whole batches fit evenly into a 4 MiB pull.
//
// The other fast paths are explained in their packages: direct I/O and file reuse in disk/journal,
// early writeback, syncfs and gradual deletion in disk/osdisk, batching under load in internal/session,
// TLS records in net/tlsnet, and timer slack in node/live/timers (TAPEDECK_TIMERS=exact disables it).
//
// # Where the CPU time goes
//
// CPU profiles (serve --pprof, bench publish --profile and perf) on two-core VMs show:
//
//   - At low rates, system calls and wake-ups dominate. Each message costs a journal sync on three nodes, and the
//     packets of one commit. With the Go client, each delivery takes a quorum round that confirms the member, and acks
//     are replicated every 100 ms. Small batches are written twice, to the journal and to a segment, in whole blocks.
//   - Latency is the fsync. Its p99 depends on stalls of the disk, on garbage collections,
//     and on the CPU time that a VM's host withholds.
//   - Bulk publishing ends at the disk's bandwidth or the cores. With 100-byte messages, the client and the load
//     generator take about 60% of all CPU time.
//   - With many partitions, batches are smaller, and each partition has its own file to fsync. The Go client's batches
//     have at most 256 KiB, because larger ones would slow down shared workers.
//   - A pull in shared mode or with a filter waits for a replicated write, which leases its messages or acknowledges
//     the skipped ones. A shared pull also visits all partitions.
//   - Native reads are several times slower if a Kafka batch has tens of thousands of records.
//   - Idle clients cost wake-ups for empty fetches and for the heartbeats between nodes. Idle partitions cost a visit
//     every second, for placement, disk space and metrics.
//   - In compressed publishing, validating the records takes about a fifth of the nodes' CPU time.
//   - In reads from segments, the kernel's two copies take over half of the nodes' CPU time.
//
// # Possible speedups
//
//   - Bulk publishing: a format that keeps raft metadata in the segments, so that the journal needs no fsync of its
//     own, and a raft release that does not copy each proposal on the event loop. Writing the next batches during an
//     fsync gains nothing on two cores, which are nearly busy.
//   - Many low-rate clients: fewer journal syncs and client calls per message, which means delaying publishes. Fewer
//     steps alone save under 5% of the CPU time: that holds for confirming a delivery with only one follower, for
//     sending acks with the next publish, and for one packet per peer and turn of the event loop.
//   - Small messages: an API that encodes messages as the application supplies them.
//   - Consuming: sendfile, with verification in the client and a request for repair.
package engine
