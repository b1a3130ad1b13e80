package world

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// Probes of an operator's mistakes with the object store.
const (
	ProbeCopyIncomplete = "copy of a live store lacks objects"
	probeRolledBack     = "all directories set back"
	ProbeWritesRefused  = "store refuses writes"
	ProbeOwnedDeleted   = "topics of an owned source deleted"
)

// emptyManifestBytes is the maximum size of a manifest without content.
const emptyManifestBytes = 14

// Backup is a copy of the store, and what the cluster had promised when the copy began.
type Backup struct {
	Store    *simstore.Store
	Listed   *simstore.Store                // the whole store at that moment
	Promised map[model.GroupID]model.Offset // the highest BACKUP-END shown
}

// Snapshot copies the store atomically.
func (b *Objects) Snapshot() *Backup {
	return &Backup{Store: b.Store.Clone(), Listed: b.Store.Clone(), Promised: maps.Clone(b.promised)}
}

// BeginCopy lists the store. Each call of next copies one object, unless it has been deleted
// meanwhile, and reports whether any remain.
func (b *Objects) BeginCopy() (backup *Backup, next func() bool) {
	backup = b.Snapshot()
	listed := b.Store.Objects("")
	return backup, func() bool {
		if len(listed) == 0 {
			return false
		}
		if key := listed[0].Key; !b.Store.Has(key) {
			backup.Store.Lose(key)
		}
		listed = listed[1:]
		return len(listed) > 0
	}
}

// Incomplete reports whether objects were deleted before they were copied.
func (c *Backup) Incomplete() bool { return len(c.Store.Objects("")) < len(c.Listed.Objects("")) }

// WithoutDataObjects returns a copy in which each partition has lost up to a number of its data objects and pages.
func (c *Backup) WithoutDataObjects(s *random.Stream, most int) *Backup {
	keys := map[model.GroupID][]string{}
	for _, o := range c.Store.Objects("") {
		if k := ParseObjectKey(o.Key); k.Data {
			keys[k.Group] = append(keys[k.Group], o.Key)
		}
	}
	damaged := &Backup{Store: c.Store.Clone(), Listed: c.Listed, Promised: c.Promised}
	for _, g := range slices.Sorted(maps.Keys(keys)) {
		if s.IntN(3) == 0 {
			continue // an intact partition must not suffer from the others
		}
		for range most {
			damaged.Store.Lose(random.Pick(s, keys[g]...))
		}
	}
	return damaged
}

// copyForDisaster reads BACKUP-END as an operator does, and then copies the store.
func (b *Objects) copyForDisaster() {
	const answered = 200 * time.Millisecond
	w := b.w
	for i, t := range w.Opts.Topics {
		w.Call(w.Nodes[i%len(w.Nodes)], "backup", &call.GetTopic{Name: t.Name}, answered,
			func(call.ClientResult, *model.Error) {})
	}
	w.Loop.After(answered, func() {
		backup, next := b.BeginCopy()
		pause := w.Opts.Objects.CopyFor / time.Duration(len(backup.Listed.Objects(""))+1)
		var step func()
		step = func() {
			if next() {
				w.Loop.After(pause, step)
			}
		}
		if b.AtDisaster = backup; pause > 0 {
			step()
		}
	})
}

// recordPromise notes the BACKUP-END of each partition.
func (b *Objects) recordPromise(r *call.GetTopicResult) {
	for _, p := range r.Partitions {
		if p.Tier != nil && int(p.Partition) < len(r.Topic.Partitions) {
			g := r.Topic.Partitions[p.Partition]
			b.promised[g] = max(b.promised[g], p.Tier.BackupEnd)
		}
	}
}

// HasCatalog reports whether the store has a backup of this cluster's topics.
func (b *Objects) HasCatalog() bool {
	return b.newestManifest(model.MetaGroup).Size > emptyManifestBytes
}

// Covers reports whether intact data objects cover the offsets [from, to) of a partition.
func Covers(store *simstore.Store, g model.GroupID, from, to model.Offset) bool {
	ends := map[model.Offset][]model.Offset{} // after a rollback, objects of two histories overlap
	for _, o := range store.Objects("") {
		if k := ParseObjectKey(o.Key); k.Group == g && k.Data && store.Intact(o.Key) && !strings.HasSuffix(o.Key, ".page") {
			if first := max(k.First, from); first < k.Second { // DeleteRecords can start a log inside an object
				ends[first] = append(ends[first], k.Second)
			}
		}
	}
	for reached := []model.Offset{from}; len(reached) > 0; {
		at := reached[0]
		if at >= to {
			return true
		}
		reached = append(reached[1:], ends[at]...)
		delete(ends, at)
	}
	return false
}

// Lost reports whether the store lacks objects that a partition lists.
func (b *Objects) Lost(g model.GroupID) bool {
	// Objects of another cluster or history can cover the offsets of one that the partition lists.
	if leader := b.w.LeaderOf(g); leader != nil {
		m, ok := leader.Host.Shard().Replica(g).Machine().(*partition.Machine)
		if ok && slices.ContainsFunc(m.ObjectKeys(), func(key string) bool { return !b.Store.Intact(key) }) {
			return true
		}
	}
	p := b.partitions[g]
	return p != nil && (!Covers(b.Store, g, p.logStart, p.TieredEnd) || b.lostSinceCopy(g, p))
}

// lostSinceCopy finds the objects that an undone history has deleted, also those that only a page lists.
func (b *Objects) lostSinceCopy(g model.GroupID, p *TieredPartition) bool {
	return b.RolledBack && slices.ContainsFunc(b.atColdCopy, func(o objectstore.Info) bool {
		k := ParseObjectKey(o.Key)
		holdsMessages := k.Group == g && k.Data && !strings.HasSuffix(o.Key, ".page")
		return holdsMessages && k.First < p.TieredEnd && k.Second > p.logStart && !b.Store.Has(o.Key)
	})
}

// BackupMetrics returns the highest age of messages, cursors and the catalog, and how many nodes
// report the store as up.
func (w *World) BackupMetrics() (ages [3]time.Duration, up int) {
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		stats := n.Host.Shard().Tier()
		ages = [...]time.Duration{max(ages[0], stats.MessagesAge), max(ages[1], stats.CursorsAge),
			max(ages[2], stats.CatalogAge)}
		if stats.Available {
			up++
		}
	}
	return ages, up
}

// ColdCopy is a copy of all data directories of a stopped cluster.
type ColdCopy []*simdisk.Disk

// CopyDirectories stops all nodes, copies their directories and starts them again.
func (w *World) CopyDirectories() (disks ColdCopy) {
	w.stopAll()
	for _, n := range w.Nodes {
		disks = append(disks, n.Disk.Clone())
	}
	if b := w.Objects; b.Store != nil {
		b.atColdCopy = b.Store.Objects(b.cluster)
	}
	w.startAll()
	return disks
}

// RollBack stops all nodes and starts them from a copy. The store is kept. The checks forget the
// history that is undone.
func (w *World) RollBack(disks ColdCopy) {
	const downtime = 10 * time.Second
	w.stopAll()
	w.Run(downtime, nil)
	w.Fault("all", KindNotice, "all directories are set back")
	w.Probe(probeRolledBack)
	for i, n := range w.Nodes {
		n.Disk = disks[i].Clone()
	}
	fresh := newInvariants(w)
	fresh.seen, fresh.Limits, fresh.AuditEvery = w.Invariants.seen, w.Invariants.Limits, w.Invariants.AuditEvery
	w.Invariants, w.Placement, w.stoppedCatalog = fresh, Placement{}, nil
	b := w.Objects
	b.forget()
	b.Damaged, b.RolledBack = true, true // the undone history may have deleted objects
	b.undone = b.Store.Clone()
	w.startAll()
}

func (w *World) stopAll() {
	for _, n := range w.Nodes {
		n.Crash(config.KeepUnsynced)
	}
}

func (w *World) startAll() {
	for _, n := range w.Nodes {
		n.Start()
	}
}

// replacesUndone reports whether a key is from before a rollback, and its group has had a manifest since.
func (b *Objects) replacesUndone(key string) bool {
	if b.undone == nil || !b.undone.Has(key) {
		return false
	}
	for _, o := range b.Store.Objects(b.manifestPrefix(ParseObjectKey(key).Group)) {
		if !b.undone.Has(o.Key) && b.Store.Intact(o.Key) {
			return true
		}
	}
	return false
}

// Leftover names an object that remains although all topics are deleted, or returns "". It ignores
// markers, this cluster's catalog and cursors, and the given clusters.
func (b *Objects) Leftover(ignored []uint64) string {
	for _, o := range b.Store.Objects("") {
		k := ParseObjectKey(o.Key)
		isIgnored := func(c uint64) bool { return model.FormatClusterID(c) == k.cluster }
		if k.Group != 0 && k.cluster != b.cluster && !slices.ContainsFunc(ignored, isIgnored) {
			return o.Key
		}
	}
	return ""
}
