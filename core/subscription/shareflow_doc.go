package subscription

// The code in shareflow*.go decides how much a Kafka share consumer gets at a time.
//
// Kafka assigns each member a few partitions, and its clients rely on that. They fetch from the leaders of all their
// partitions at once, and start the lock of every record that they then buffer. Tapedeck assigns all partitions, so
// that none waits for a dead or busy member, and limits the deliveries instead:
//
//	        a delivery, from its share of the partitions
//	free ------------------------------------------------------------> busy
//	  ^                                                                  |
//	  +------ it has settled its messages, or shows no sign of them -----+
//
// A busy member gets nothing, with two exceptions:
//
//   - A member that has only asked for one partition is served as in Kafka.
//   - A member that prefetches gets more while it holds no more than its credit, which counts the messages that it
//     has recently settled within quickTime.
//
// The pulls of a member's nodes race each other when it becomes free. Those that have lost go first the next times.
//
// The coordinator's leader keeps one Member for each session. Nothing is replicated, and no guarantee about
// messages depends on it. The caller must:
//
//  1. Call Ask for every grant, Admit before it proposes a lease, and Delivered when that is applied.
//  2. Keep a delivery to MaxPartitions and to a share of the keys, unless the member has credit for it.
//  3. Report renewals with Renewed.
