// Package kafkacodec has the compression formats of Kafka's batches: gzip, snappy, lz4 and zstd. Package kafka is
// pure, and gets them as functions.
//
// Invariants:
//   - Decompression stops at a limit that the caller sets, whatever the input declares.
//   - Input that has been accepted stays decodable, because stored batches hold it.
package kafkacodec
