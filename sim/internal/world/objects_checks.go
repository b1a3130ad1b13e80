package world

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// Invariants of tiered storage.
const (
	tiersOrdered     = "objects cover the log"
	uploadVerified   = "listed objects are intact"
	objectsOutlive   = "objects outlive their references"
	evictionIsAsked  = "only a local retention evicts"
	lossIsReal       = "only lost objects are reported lost"
	outageIsIsolated = "a store outage blocks only remote reads"
)

// TieredPartition is the newest state that a replica of a partition has applied.
type TieredPartition struct {
	Applied                         uint64
	logStart, localStart, TieredEnd model.Offset
}

// ObjectKey is a parsed key. The numbers are offsets, or a manifest's applied index and log start.
type ObjectKey struct {
	cluster        string
	Group          model.GroupID
	Manifest, Data bool
	First, Second  model.Offset
}

func ParseObjectKey(key string) ObjectKey {
	parts := strings.FieldsFunc(key, func(r rune) bool { return r == '/' || r == '-' })
	if len(parts) < 5 {
		return ObjectKey{cluster: parts[0]}
	}
	number := func(i int) model.Offset {
		n, _ := strconv.ParseUint(parts[i], 10, 64) // 0 fails the checks
		return model.Offset(n)
	}
	return ObjectKey{parts[0], model.GroupID(number(1)), parts[2] == "manifest", parts[2] == "data", number(3), number(4)}
}

// checkPartition runs after a replica has applied entries.
func (b *Objects) checkPartition(n *Node, g model.GroupID, applied uint64, m *partition.Machine) {
	if b.Store == nil {
		return
	}
	if b.partitions[g] == nil {
		b.partitions[g] = &TieredPartition{}
	}
	was, now := *b.partitions[g], TieredPartition{applied, m.LogStart(), m.LocalStart(), m.TieredEnd()}
	if applied <= was.Applied {
		return
	}
	isImport := b.Restored || applied>>historyBits != was.Applied>>historyBits
	b.ages.noteUploaded(g, now.TieredEnd, was.Applied)
	*b.partitions[g], was.Applied = now, applied
	if now == was {
		return
	}
	b.History[g] = append(b.History[g], now)
	if now.logStart < was.logStart || now.TieredEnd < was.TieredEnd ||
		!slices.IsSorted([]model.Offset{now.logStart, now.localStart, now.TieredEnd, m.Next()}) {
		b.w.Violate(tiersOrdered, "%s group %d went from %+v to %+v with next offset %d", n.ID, g, was, now, m.Next())
	}
	at := now.logStart
	for i, key := range m.ObjectKeys() {
		k := ParseObjectKey(key)
		if k.First > at || i > 0 && k.First < at {
			b.w.Violate(tiersOrdered, "%s group %d lists %s after offset %d", n.ID, g, key, at)
		}
		if at = k.Second; !b.Damaged && !b.Store.Intact(key) && !b.deleted[g] {
			b.w.Violate(uploadVerified, "%s group %d lists %s, which is missing or corrupt", n.ID, g, key)
		}
	}
	hasEvicted := now.localStart > max(was.localStart, now.logStart)
	if hasEvicted && !isImport && b.staysOnDisk[g] {
		b.w.Violate(evictionIsAsked, "%s group %d has evicted the offsets below %d", n.ID, g, now.localStart)
	}
	copying := func(o *Node) bool { return o.Up && o.Host.Shard().Load().Copies > 0 }
	if hasEvicted && slices.ContainsFunc(b.w.Nodes, copying) {
		b.w.Probe(probeEvictedInCopy)
	}
}

// observeCatalog runs after a replica of the metadata has applied entries.
func (b *Objects) observeCatalog(m *meta.Machine) {
	b.cluster, b.ClusterID = fmt.Sprintf("%016x", m.Cluster()), m.Cluster()
	for _, t := range m.Catalog().Topics() {
		for p, g := range t.Partitions {
			b.Groups[t.Name+"/"+strconv.Itoa(p)] = g
		}
		b.observeLocalRetention(m.Catalog(), t)
	}
	if b.firstNewGroup == 0 && len(m.Catalog().Topics()) > 0 {
		b.firstNewGroup = m.NextGroup()
	}
	for _, s := range m.Catalog().Subscriptions() {
		b.Coordinators[s.ID] = s.Coordinator
	}
	noteIfDeleted := func(g model.GroupID) {
		if _, ok := m.Catalog().Group(g); !ok && g < m.NextGroup() {
			b.deleted[g] = true
		}
	}
	if m.Catalog().Version()>>historyBits > 0 { // a recovery has skipped too many IDs to visit
		for g := range b.partitions { // order: each has an entry of its own
			noteIfDeleted(g)
		}
		return
	}
	for g := model.FirstPartitionGroup; g < m.NextGroup(); g++ {
		noteIfDeleted(g)
	}
}

// observeLocalRetention notes the partitions that have never had a local retention. Those are the ones of a topic that
// is older than the cluster's use of a store and has no such setting, and of scheduled messages that stay on disk.
func (b *Objects) observeLocalRetention(cat call.Catalog, t *model.Topic) {
	owner := model.OwnerOf(cat, t)
	if _, isKnown := b.predatesStore[owner.ID]; !isKnown {
		b.predatesStore[owner.ID] = b.Store == nil
	}
	isUnset := owner.Settings.LocalRetentionTime == 0 && b.predatesStore[owner.ID]
	for _, g := range t.Partitions {
		alwaysStayed, isKnown := b.staysOnDisk[g]
		b.staysOnDisk[g] = (alwaysStayed || !isKnown) && (isUnset || isStagedOnDisk(cat, t))
	}
}

// isStagedOnDisk reports whether a topic holds scheduled messages to which its owner's local retention does not apply.
func isStagedOnDisk(cat call.Catalog, t *model.Topic) bool {
	owner := model.OwnerOf(cat, t)
	return t.IsStaging() && owner.Settings.LocalRetentionTime >= owner.Retention()
}

// NewestManifest returns the intact manifest that a restore of this cluster would use.
func (b *Objects) NewestManifest(g model.GroupID) ObjectKey {
	return ParseObjectKey(cmp.Or(b.newestManifest(g).Key, b.cluster, "none"))
}

func (b *Objects) newestManifest(g model.GroupID) (newest objectstore.Info) {
	for _, o := range b.Store.Objects(b.manifestPrefix(g)) {
		if b.Store.Intact(o.Key) {
			newest = o
		}
	}
	return newest
}

func (b *Objects) manifestPrefix(g model.GroupID) string {
	return fmt.Sprintf("%s/%012d/manifest/", b.cluster, g)
}

// checkDeletion checks that neither the cluster nor its backup needs an object.
func (b *Objects) checkDeletion(key string) {
	k := ParseObjectKey(key)
	newest, p := b.NewestManifest(k.Group), cmp.Or(b.partitions[k.Group], &TieredPartition{})
	if k.cluster != b.cluster {
		b.w.Probe(probeSourceDeleted)
		if !b.OwnsSource || !b.HasCatalog() {
			b.w.Violate(objectsOutlive, "%s is deleted, but it belongs to another cluster", key)
		}
		if k.Group < model.FirstPartitionGroup || k.Group >= b.firstNewGroup {
			return // the restore has saved the catalog and the cursors, and imported no such partition
		}
		if k.Manifest {
			k.First = 0 // any manifest that this cluster's leader wrote replaces it
		}
	}
	switch {
	case b.deleted[k.Group]:
		b.w.Probe(probeTopicSwept)
	case k.Manifest && b.replacesUndone(key):
	case k.Manifest && newest.First <= k.First:
		b.w.Violate(objectsOutlive, "%s is deleted, but there is no newer manifest", key)
	case k.Manifest:
	case k.Second > p.logStart:
		b.w.Violate(objectsOutlive, "%s is deleted, but the log starts at %d", key, p.logStart)
	case k.Second > newest.Second:
		b.w.Violate(objectsOutlive, "%s is deleted, but the newest manifest starts at %d", key, newest.Second)
	default:
		b.w.Probe(probeObjectDeleted)
	}
}

func (b *Objects) checkCache(n *Node) {
	limit := b.w.Opts.Limits.ObjectCacheBytes
	if !n.Up || limit == 0 {
		return
	}
	used := n.Host.Shard().Tier().CacheBytes
	if used > limit {
		// One download is admitted even if the cache is smaller, because a batch is never split.
		// The audit fails if the cache holds anything else.
		n.audit()
	}
	if used > limit*3/4 {
		b.w.Probe(probeCacheFull)
	}
}

// checkResponse checks which requests may fail because of the store.
func (b *Objects) checkResponse(request call.Client, result call.ClientResult, err *model.Error) {
	if a, ok := request.(*call.Authenticated); ok {
		request = a.Call
	}
	switch r := result.(type) {
	case *call.GetSubscriptionResult:
		for i := range r.Partitions {
			b.checkResponse(request, nil, r.Partitions[i].Err)
		}
	case *call.GetTopicResult:
		b.recordPromise(r)
		for i := range r.Partitions {
			b.checkResponse(request, nil, r.Partitions[i].Err)
		}
	}
	if err == nil || err.Reason != model.ReasonObjectLost && err.Reason != model.ReasonObjectStore {
		return
	}
	if err.Reason == model.ReasonObjectLost && !b.Damaged && !b.ChunksLost {
		b.w.Violate(lossIsReal, "%T failed: %v", request, err)
	}
	if get, ok := request.(*call.GetTopic); ok && get.Locate != nil && get.Locate.Kind == model.StartEventTime {
		return
	}
	switch request.(type) {
	case *call.Fetch, *call.Pull, *call.Seek, *call.CreateSubscriptionCall, *call.Redrive, *call.ListScheduled:
	default:
		b.w.Violate(outageIsIsolated, "%T failed: %v", request, err)
	}
}

// Unfinished names the tiering work that a healed, idle cluster has not done yet.
func (b *Objects) Unfinished() string {
	cat, why := b.w.Catalog()
	if why != "" || b.Store == nil {
		return why
	}
	for _, g := range cat.Groups() {
		leader := b.w.LeaderOf(g.ID)
		if leader == nil {
			return fmt.Sprintf("tiering: group %d has no leader", g.ID)
		}
		if stats := leader.Host.Shard().Tier(); stats.PendingBytes > 0 || stats.BackupsBehind > 0 {
			return fmt.Sprintf("tiering: %s has %d bytes to upload and %d manifests to write",
				leader.ID, stats.PendingBytes, stats.BackupsBehind)
		}
		m, ok := leader.Host.Shard().Replica(g.ID).Machine().(*partition.Machine)
		if !ok {
			continue
		}
		if cat.ClusterVersion() >= compat.V8 && m.TieredEnd() < m.MessagesEnd() {
			return fmt.Sprintf("tiering: group %d has not uploaded [%d, %d)", g.ID, m.TieredEnd(), m.MessagesEnd())
		}
		t, _ := cat.TopicByID(g.Topic)
		keep := model.OwnerOf(cat, t).Settings.LocalRetentionTime
		outlastsRun := keep == model.DefaultRetention
		evicts := keep > 0 && !outlastsRun && !isStagedOnDisk(cat, t)
		if evicts && m.LocalStart() < m.Next() && !b.w.MayPauseDeletion(g.ID) {
			return fmt.Sprintf("tiering: group %d has not evicted [%d, %d)", g.ID, m.LocalStart(), m.Next())
		}
	}
	return ""
}

// SweepIntervals is how many backup intervals pass until an idle group looks for obsolete objects again. A stale
// listing or a delayed write can leave one until then.
const SweepIntervals = 360

// Garbage names an object that should have been deleted.
func (b *Objects) Garbage() string {
	if b.Store == nil {
		return ""
	}
	for _, o := range b.Store.Objects(b.cluster) {
		k := ParseObjectKey(o.Key)
		if p := b.partitions[k.Group]; b.deleted[k.Group] || p != nil && k.Data && k.Second <= p.logStart {
			return "tiering: " + o.Key + " is not deleted"
		}
	}
	return ""
}
