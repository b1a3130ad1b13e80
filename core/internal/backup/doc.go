// Package backup writes manifests to the object store, deletes the objects that they no longer
// list, and restores a cluster from them.
//
// The leader of each raft group writes that group's manifests: the catalog, the cursors of a
// coordinator, or the object list of a partition. Keys sort by applied index, so a deposed
// leader cannot hide a newer manifest. Every group has a manifest, even if it is empty, so a restore
// can tell that one is missing.
//
// The catalog's leader also deletes the objects of deleted partitions, apart from its manifests (collector.go).
//
// Manifests use the encoding of package wire and start with a format number. From cluster version 3 on, a
// coordinator's manifest can have the offsets of consumer groups after its cursors.
//
// # Invariants
//
//   - An object is deleted only after its removal was committed and a verified manifest
//     without it exists. Older manifests are deleted before the data.
//   - Only objects below a log start, or of a deleted partition, are deleted. Log starts never
//     decrease and group ids are never reused, so a delayed deletion is harmless.
//   - Writer.End and Writer.Covered advance only once no listed manifest hides the writer's.
//   - A manifest with a higher index is removed only if it was listed before the leadership was confirmed.
//   - A restore reports every sign that it returns less than the source had saved.
//   - Another cluster's objects are deleted only if model.Tiering.Owned lists that cluster.
//   - A cluster that was found to write after the restore becomes owned only after a report has said so (ownership.go).
package backup
