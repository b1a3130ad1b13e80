// Package gaps finds the offsets that recoveries have skipped in a partition, so that a gateway can leave them out
// of the ends and counts that it reports.
//
// Between nodes, a log ends after its last gap. The formats of cluster version 5 have no list of gaps, and after a
// restore only the stored batches show them. But each gap ends at a multiple of Unit, so a Search reads the offset
// before each multiple, from the end of the log backward:
//
//	the read returns        the search
//	a gap batch             records it, and continues below its base
//	messages                continues at the next lower multiple
//	OFFSET_TOO_OLD          ends, unless compaction has replaced the batch. It then bisects the compacted
//	                        offsets for the last message before the multiple
//
// The caller sends each Search.NextRead to the partition and passes the outcome to Search.Take. Any number of
// requests can do so at once, and one that ends early leaves its progress to the next.
//
// Invariants:
//   - A log that ends below Unit costs no read and no memory.
//   - No message ever gets an offset in a gap, so a result stays true. A further recovery passes another multiple
//     of Unit, which starts a new search.
package gaps
