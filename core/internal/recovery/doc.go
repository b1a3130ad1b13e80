// Package recovery continues raft groups from one surviving replica after their quorum is lost for good.
//
// An operator starts it, in one of two ways:
//
//	metadata.go   a node was told while stopped to take over the metadata group
//	operation.go  the metadata leader serves call.RecoverCluster, for partitions and coordinators
//
// The second takes these steps. The catalog records each, so any node can crash, and the call can be repeated:
//
//  1. DeclareLost makes all nodes refuse the lost data directories. The survivors' logs then stand still.
//  2. Every node reports its replicas (inspect.go, survey.go), and the longest log of each group wins (plan.go).
//  3. ChooseSurvivors reduces each group to that replica, or to a new one if none is left.
//  4. The survivor's node builds the new state, reports it, and installs it (takeover.go).
//  5. The group's leader ends the change like any other, and repair adds replicas.
//
// The new state is the survivor's with its whole log applied, or the backup's if that is further. Each machine's
// Recover function then skips whatever the lost replicas may have given out: offsets, IDs, epochs and generations.
// It is installed as one snapshot, in which the survivor is the only voter.
//
// The caller must pass each change of the catalog to CatalogChanged, call Tick by Next, and drop the packets for
// which IsLost is true.
//
// Invariants:
//   - A group that has a leader, or whose survivors can elect one, is left alone.
//   - A survivor's disk changes only by the snapshot, which is one journal record, and the segment writes for it.
//   - A log that has reached Loss.Term is never taken over again, however old the catalog that says so.
//   - Nothing starts while a node that is not named fails to report.
package recovery
