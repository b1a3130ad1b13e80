// Package tier keeps a partition's older messages in an object store.
//
// Log is the replicated list of a partition's objects. Service is a node's access to the
// store: it uploads and verifies objects, and reads them through a bounded cache. Service
// decides every request and hands it to the host as a Job, so it never blocks.
//
// # Objects
//
//	CLUSTER/marker                                identifies the cluster's store
//	CLUSTER/GROUP/data/BASE-END-HASH              batches | index | index length (u32)
//	CLUSTER/GROUP/data/BASE-END-HASH.page         a list of Refs
//	CLUSTER/GROUP/manifest/INDEX-LOGSTART-HASH    see package backup
//	CLUSTER/GROUP/undone/INDEX-LOGSTART-HASH      a manifest from before a rollback
//
// An index divides the batches into blocks of 256 KiB and holds the xxh64 of each. HASH is the xxh64
// of the index, page or manifest, so a key determines the whole content of its object, and a deposed
// leader cannot overwrite anything. undone/ keeps up to eight manifests.
//
// A partition's replicated state stays small, because a page replaces 256 objects or 256 pages: a
// year at 50 MB/s is 23.5 million objects and fewer than 900 entries. Beyond 4,096 segments, adjacent
// ones share an entry, and retention deletes in steps of about 0.2% of the partition.
//
// An object holds a segment, or the part of it that one round (pace.go) has added.
//
// A data object that is lost while its messages are on disk is uploaded again under the same key (repair.go).
// So is a lost page, if the objects that it lists give the same hash (repair_page.go).
//
// The marker is read after each write, so a write to the bare mount point of an unmounted store fails.
// A node with nothing to write tries to create the marker again, to learn within a minute that the
// store refuses writes.
//
// Readers of the same range share a download, which continues if they time out. Read-ahead uses at
// most half of the cache, and a replay gets up to 48 MiB of it, in requests of up to 4 MiB.
// A node runs up to 32 downloads and 8 uploads at a time. A cold read or time seek takes two requests, or
// up to four in a partition with many objects.
//
// # Invariants
//
//   - A Log covers its offsets without gaps or overlaps.
//   - A Ref is reported only after its whole object was read back and verified.
//   - A segment is evicted only right after its objects were found in the store.
//   - No byte is returned before its hash was checked.
//   - The cache, including downloads in progress, holds at most Config.CacheBytes, or one download.
//
// The caller passes the outcome of every Job to Done and calls Tick at Next. Callbacks may
// run before the method that takes them returns.
package tier
