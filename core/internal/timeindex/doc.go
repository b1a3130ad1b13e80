// Package timeindex finds messages by their timestamps, which need not ascend along a partition.
//
// A message's timestamp is the one that Kafka clients see (kafka.Timestamp): normally its event time, or its
// append time if it has none or its batch has batch.StampLogAppendTime.
//
// A partition's Index is replicated state, and part of its snapshot and manifest. It has upper bounds of the
// timestamps in spans of offsets, so it does not depend on where the messages are stored:
//
//	offsets   log start                                             next
//	          |  not indexed  | max 1700 | max 1200 | max 2400 | max 2450 |
//
// Apply extends it with the bound in each batch's stamp (batch.StampTimes). A batch without one, such as any from
// before cluster version 4, leaves a gap.
//
// A lookup runs at a gateway (Service). It asks the leader for the first gap or span that can hold the timestamp,
// reads that like any consumer, and repeats until it has a message. It then gives the leader the bounds that it has
// seen. So a gap is read once, and a bound that compaction or a deletion left too high is corrected once.
//
// A span also bounds how far its timestamps are ahead of their append times. If they follow the clock, the index of
// append times therefore leads to the message, however large the span is.
//
// # Invariants
//
//   - Spans ascend, do not overlap and lie within the log.
//   - No message exceeds the bounds of its span. Messages never change, so bounds stay true once they are.
//   - Forgetting or merging spans changes the cost of a lookup, never its result.
//
// # Limits
//
//   - A span ends at 4 MiB or with its segment. Beyond 1,024 spans, adjacent ones are merged up to 0.3% of the log.
//   - A node runs 16 reads of 1 MiB for its lookups, which take turns. Workers decode them, 4 MiB or one batch per job.
package timeindex
