// Package kafkaleader keeps the catalog's record of the broker that Kafka clients take for each partition's leader.
//
// Kafka's clients expect a higher leader epoch whenever that broker changes, and some ignore a change without one.
// A raft term cannot be the epoch: nodes without a replica do not know it, and the broker can change within a term
// if the raft leader has no Kafka listener. The metadata group therefore assigns the epochs; see model.KafkaLeader.
//
// The node of a partition's raft leader compares the record with what it should be, and proposes the difference.
// A late proposal of a deposed leader is harmless, because the current one sees it in the catalog and corrects it.
// The record only directs clients. Any node serves any partition, so no guarantee about data depends on it.
//
// Share consumers drop their acknowledgements for a former leader, and with key order the keys of those records then
// wait until the locks expire. On a topic with such a subscription, a recorded broker that still works therefore
// proposes its successor itself, once its consumers hold no records. The raft leader waits up to handoverWait for that.
//
// The caller's duties:
//   - Call Recorder.GroupChanged when a partition changes in the catalog, or the node begins to lead it.
//   - Call Recorder.Changed when the brokers change, or anything may have.
//   - Call Recorder.HandOver when the node's share consumers have finished with partitions that others lead.
//   - Call Recorder.Tick at Recorder.Next.
package kafkaleader
