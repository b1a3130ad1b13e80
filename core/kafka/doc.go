// Package kafka maps Kafka's record batches, producer sequences, topic configuration and error codes to
// Tapedeck's. It is pure, so the simulator checks the same code that the listener
// (node/live/internal/kafkaapi) runs.
//
// Invariants:
//   - One Kafka batch becomes exactly one Tapedeck batch, because deduplication matches sequence and count.
//   - A record that was accepted reads back with the same key, value, headers and timestamp.
//   - A stored batch.Kafka unpacks to the same messages in every release, so the mapping of records never changes.
//   - A produce whose outcome is unknown never gets a code that rules out a write.
//   - A read gets OffsetOutOfRange only from a leader that has checked the offset.
package kafka
