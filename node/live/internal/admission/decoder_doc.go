package admission

// The code in decoder*.go decompresses stored batches for all readers of a node, and caches the bodies that are read
// repeatedly. A reader that takes one message at a time therefore does not decompress its batch each time.
//
// The caller must:
//  1. bound the bodies that it uses at once. The core's jobs do so in their queue, and all other readers hold a slot
//     of admission.Control.BeginExpansion;
//  2. never change a batch that it has passed, or a body that it has received;
//  3. read a body with batch.View.Scan or a batch.Slicer, which decode only the messages that are asked for.
//
// Invariants:
//   - The cache holds at most its limit, or one batch.
//   - A body is returned only for the same compressed bytes. No hash stands in for them, so a publisher cannot
//     forge a batch that reads as another topic's.
//
// TestStoredBatchesHaveOneDecoder in tools/house fails for a reader that goes around this package.
