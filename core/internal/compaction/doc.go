// Package compaction removes the messages of a partition that later ones with the same key replace.
//
// The partition's leader copies the surviving batches of a prefix of the log into chunks. Each chunk is
// one message in the same partition of a hidden topic (model.ChunkTopicName), so it is replicated,
// repaired and backed up like any other message. Its batch is compressed if it holds parts of compressed
// ones, or parts whose headers take more space than the removed messages did. A raft entry then puts the
// chunks into the partition's Index, and the segments that they replace are trimmed. Segment files are
// never rewritten, and all replicas have the same compacted log.
//
//	offsets   Start            End()                         next
//	          | chunk | chunk |  closed segments  | open segment |
//
// A chunk's payload is stamped batches with their original offsets, and offsets can be missing before any
// of them. The partition's snapshot and manifest list the chunks. A tombstone is a message without a
// payload whose attribute tapedeck.kafka starts with "tombstone".
//
// A pass collects the keys after End(), as many as fit into its map, and then rewrites the log from its
// start in steps. Each step is complete in itself, so a new leader just begins another pass.
//
// Chunks are evicted under the topic's local retention, counted from the append of their messages. Each step
// waits for its upload, so a pass over evicted messages keeps only a few segments on disk.
//
// While low disks stop a partition's publishes, any backlog is worth a pass. Chunks may then use the space
// that publishes leave (package diskspace). They are sized to fit it, and a step ends early if it runs out.
//
// # Invariants
//
//   - Below End(), a key has at most one message, and after it any private copies (outbox.Private).
//   - The last offset of a chunk holds a message, so a reader never ends in a gap.
//   - A tombstone is removed no sooner than its retention after End() has passed it.
//   - A chunk's position is higher than those of all chunks that were committed before it.
//   - With an object store, the backup has a chunk, its topic, and the messages that replace those missing
//     from it, before the Index does. A chunk is deleted only after the backup's Index has dropped it.
package compaction
