package sim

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
)

// Invariants of tiered storage.
const (
	tiersOrdered     = "objects cover the log"
	uploadVerified   = "listed objects are intact"
	objectsOutlive   = "objects outlive their references"
	lossIsReal       = "only lost objects are reported lost"
	outageIsIsolated = "a store outage blocks only remote reads"
	retentionByBytes = "retention keeps its bytes"
)

// tieredPartition is the newest state that a replica of a partition has applied.
type tieredPartition struct {
	applied                         uint64
	logStart, localStart, tieredEnd model.Offset
}

// objectKey is a parsed key. The numbers are offsets, or a manifest's applied index and log start.
type objectKey struct {
	cluster       string
	group         model.GroupID
	manifest      bool
	first, second model.Offset
}

func parseObjectKey(key string) objectKey {
	parts := strings.FieldsFunc(key, func(r rune) bool { return r == '/' || r == '-' })
	if len(parts) < 5 {
		return objectKey{cluster: parts[0]}
	}
	number := func(i int) model.Offset {
		n, _ := strconv.ParseUint(parts[i], 10, 64) // 0 fails the checks
		return model.Offset(n)
	}
	return objectKey{parts[0], model.GroupID(number(1)), parts[2] == "manifest", number(3), number(4)}
}

// checkPartition runs after a replica has applied entries.
func (b *objects) checkPartition(n *simNode, g model.GroupID, applied uint64, m *partition.Machine) {
	if b.store == nil {
		return
	}
	if b.partitions[g] == nil {
		b.partitions[g] = &tieredPartition{}
	}
	was, now := *b.partitions[g], tieredPartition{applied, m.LogStart(), m.LocalStart(), m.TieredEnd()}
	if applied <= was.applied {
		return
	}
	*b.partitions[g], was.applied = now, applied
	if now == was {
		return
	}
	b.history[g] = append(b.history[g], now)
	if now.logStart < was.logStart || now.tieredEnd < was.tieredEnd ||
		!slices.IsSorted([]model.Offset{now.logStart, now.localStart, now.tieredEnd, m.Next()}) {
		b.w.violate(tiersOrdered, "%s group %d went from %+v to %+v with next offset %d", n.id, g, was, now, m.Next())
	}
	at := now.logStart
	for i, key := range m.ObjectKeys() {
		k := parseObjectKey(key)
		if k.first > at || i > 0 && k.first < at {
			b.w.violate(tiersOrdered, "%s group %d lists %s after offset %d", n.id, g, key, at)
		}
		if at = k.second; !b.damaged && !b.store.Intact(key) && !b.deleted[g] {
			b.w.violate(uploadVerified, "%s group %d lists %s, which is missing or corrupt", n.id, g, key)
		}
	}
	if imported := b.restored && was.tieredEnd == 0; now.logStart > was.logStart && !imported {
		b.checkRetention(n, g, m)
	}
	copying := func(o *simNode) bool { return o.up && o.host.Shard().Load().Copies > 0 }
	if now.localStart > max(was.localStart, now.logStart) && slices.ContainsFunc(b.w.nodes, copying) {
		b.w.probe(probeEvictedInCopy)
	}
}

// checkRetention checks a trim of a topic that only a fixed size limit can trim.
func (b *objects) checkRetention(n *simNode, g model.GroupID, m *partition.Machine) {
	for _, t := range b.w.opts.Topics {
		known, ok := n.host.Shard().Catalog().Topic(t.Name)
		if ok && slices.Contains(known.Partitions, g) && t.RetentionTime == 0 && b.w.opts.Operator.Retention == 0 &&
			m.Bytes() < t.RetentionBytes {
			b.w.violate(retentionByBytes, "%s group %d keeps %d of %d bytes", n.id, g, m.Bytes(), t.RetentionBytes)
		}
	}
}

// observeCatalog runs after a replica of the metadata has applied entries.
func (b *objects) observeCatalog(m *meta.Machine) {
	b.cluster, b.clusterID = fmt.Sprintf("%016x", m.Cluster()), m.Cluster()
	for _, t := range m.Catalog().Topics() {
		for p, g := range t.Partitions {
			b.groups[t.Name+"/"+itoa(p)] = g
		}
	}
	for g := model.FirstPartitionGroup; g < m.NextGroup(); g++ {
		if _, ok := m.Catalog().Group(g); !ok {
			b.deleted[g] = true
		}
	}
}

// newestManifest returns the intact manifest that a restore of this cluster would use.
func (b *objects) newestManifest(g model.GroupID) (newest objectKey) {
	for _, o := range b.store.Objects(fmt.Sprintf("%s/%012d/manifest/", b.cluster, g)) {
		if b.store.Intact(o.Key) {
			newest = parseObjectKey(o.Key)
		}
	}
	return newest
}

// checkDeletion checks that neither the cluster nor its backup needs an object.
func (b *objects) checkDeletion(key string) {
	k := parseObjectKey(key)
	newest, p := b.newestManifest(k.group), cmp.Or(b.partitions[k.group], &tieredPartition{})
	if k.cluster != b.cluster {
		b.w.probe(probeSourceDeleted)
		if !b.ownsSource || b.newestManifest(model.MetaGroup).group == 0 {
			b.w.violate(objectsOutlive, "%s is deleted, but it belongs to another cluster", key)
		}
		if k.manifest {
			k.first = 0 // any manifest that this cluster's leader wrote replaces it
		}
	}
	switch {
	case b.deleted[k.group]:
		b.w.probe(probeTopicSwept)
	case k.manifest && newest.first <= k.first:
		b.w.violate(objectsOutlive, "%s is deleted, but there is no newer manifest", key)
	case k.manifest:
	case k.second > p.logStart:
		b.w.violate(objectsOutlive, "%s is deleted, but the log starts at %d", key, p.logStart)
	case k.second > newest.second:
		b.w.violate(objectsOutlive, "%s is deleted, but the newest manifest starts at %d", key, newest.second)
	default:
		b.w.probe(probeObjectDeleted)
	}
}

func (b *objects) checkCache(n *simNode) {
	const largestDownload = 256 << 10 // which is admitted even if the cache is smaller
	limit := b.w.opts.Limits.ObjectCacheBytes
	if !n.up || limit == 0 {
		return
	}
	used := n.host.Shard().Tier().CacheBytes
	if used > max(limit, largestDownload) {
		b.w.violate("memory within bounds", "%s caches %d bytes of objects; its limit is %d", n.id, used, limit)
	} else if used > limit*3/4 {
		b.w.probe(probeCacheFull)
	}
}

// checkResponse checks which requests may fail because of the store.
func (b *objects) checkResponse(request call.Client, result call.ClientResult, err *model.Error) {
	switch r := result.(type) {
	case *call.GetSubscriptionResult:
		for i := range r.Partitions {
			b.checkResponse(request, nil, r.Partitions[i].Err)
		}
	case *call.GetTopicResult:
		for i := range r.Partitions {
			b.checkResponse(request, nil, r.Partitions[i].Err)
		}
	}
	if err == nil || err.Reason != model.ReasonObjectLost && err.Reason != model.ReasonObjectStore {
		return
	}
	if err.Reason == model.ReasonObjectLost && !b.damaged {
		b.w.violate(lossIsReal, "%T failed: %v", request, err)
	}
	switch request.(type) {
	case *call.Fetch, *call.Pull, *call.Seek, *call.CreateSubscriptionCall:
	default:
		b.w.violate(outageIsIsolated, "%T failed: %v", request, err)
	}
}

// unfinished names the tiering work that a healed, idle cluster has not done yet.
func (b *objects) unfinished() string {
	cat, why := b.w.catalog()
	if why != "" || compat.Active(cat) < compat.V2 || b.store == nil {
		return why
	}
	for _, g := range cat.Groups() {
		leader := b.w.leaderOf(g.ID)
		if leader == nil {
			return fmt.Sprintf("tiering: group %d has no leader", g.ID)
		}
		if stats := leader.host.Shard().Tier(); stats.PendingBytes > 0 || stats.BackupsBehind > 0 {
			return fmt.Sprintf("tiering: %s has %d bytes to upload and %d manifests to write",
				leader.id, stats.PendingBytes, stats.BackupsBehind)
		}
		m, ok := leader.host.Shard().Replica(g.ID).Machine().(*partition.Machine)
		if !ok {
			continue
		}
		// A restored log can be ahead of all clocks, because those of its source may have jumped.
		if t, _ := cat.TopicByID(g.Topic); t.Settings.LocalRetentionTime > 0 && b.w.clocksAgree() &&
			!b.restored && m.LocalStart() < m.Next() {
			return fmt.Sprintf("tiering: group %d has not evicted [%d, %d)", g.ID, m.LocalStart(), m.Next())
		}
	}
	return b.garbage()
}

// garbage names an object that should have been deleted. After a stale listing or a delayed
// write that can take longer than a run lasts.
func (b *objects) garbage() string {
	if o := &b.w.opts.Objects; o.Stale > 0 || o.Fail > 0 || o.Slow > 0 {
		return ""
	}
	for _, o := range b.store.Objects(b.cluster) {
		k := parseObjectKey(o.Key)
		if p := b.partitions[k.group]; b.deleted[k.group] || p != nil && !k.manifest && k.second <= p.logStart {
			return "tiering: " + o.Key + " is not deleted"
		}
	}
	return ""
}
