// Package backup writes manifests to the object store, deletes the objects that they no longer
// list, and restores a cluster from them.
//
// The leader of each raft group writes that group's manifests: the catalog, the cursors of a
// coordinator, or the object list of a partition. Keys sort by applied index, so a deposed
// leader cannot hide a newer manifest.
//
// # Invariants
//
//   - An object is deleted only after its removal was committed and a verified manifest
//     without it exists. Older manifests are deleted before the data.
//   - Only objects below a log start, or of a deleted partition, are deleted. Log starts never
//     decrease and group ids are never reused, so a delayed deletion is harmless.
//   - Another cluster's objects are deleted only if tier.Settings.Owned lists that cluster.
package backup
