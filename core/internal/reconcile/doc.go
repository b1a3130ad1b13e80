// Package reconcile decides where replicas, preferred leaders and metadata votes belong.
//
// The metadata leader compares the catalog with the desired placement and proposes the next
// moves in a call.Reconcile command. Each group's leader then performs its move as a raft
// membership change. Apply only records the decisions, so the policy in this package can change
// between releases without a cluster version.
//
// A move chooses another target if its own is unreachable for 15 seconds, or for the repair delay if
// that is shorter. A failed node that returns waits for the repair delay before it gets replicas. That
// wait doubles with each further failure, up to 64 times the delay, and is reset after 128 times the
// delay without an outage.
//
// At most four replicas are copied to a node, and eight from a leader, at a time. Balancing leaves a
// fifth of a target's usable space free. A group that shrinks drops its unhealthy replicas first.
// Balancing also waits for up to 15 seconds after a node starts.
//
// Balancing also evens out the used shares of the disks, and the counts are
// proportional to the disks' sizes. Where the two conflict, the shares win; see disks.go. If another
// program takes disk space, replicas can move away within three minutes. New partitions avoid unreachable
// nodes and those that are much fuller than the rest, unless too few others exist.
//
// The caller's duties:
//  1. Call Observe on every node, so that a new leader knows how long a node has been down.
//  2. On the leader, pass every NodeReport to Report, and call Next periodically.
//  3. Propose the result of Next to the local replica in the same step, and never forward it.
//
// Invariants:
//   - A healthy replica is removed without a replacement only if its group is larger than desired
//     and all its other replicas are healthy.
//   - A move starts only to a node that is up and has space, and at most MaxIncoming at a time.
//   - Optional moves never touch a pinned or degraded group and never concentrate a group in fewer racks,
//     except that the partition of a hidden topic follows its owner wherever that is, and that a
//     lagging replica may leave a full disk.
//   - A plan depends on no earlier plan, so nothing is lost when the leader changes.
package reconcile
