// Package kafkacodec has the compression formats of Kafka's batches: gzip, snappy, lz4 and zstd. Package kafka is
// pure, and gets them as functions.
//
// Invariants:
//   - Decompression stops at a limit that the caller sets, whatever the input declares.
//   - Input that has been accepted stays decodable, because stored batches hold it.
//
// A node compresses with gzip, because some clients, such as KafkaJS and kafka-python, have no other codec by default.
// The Go client unpacks Kafka's batches itself, and needs a module for lz4 to do so, because a conversion would cost
// the node CPU time for each consumer.
package kafkacodec
