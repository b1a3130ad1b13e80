package world

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// Invariants of the backup's age. They hold under all faults, because they count only the time for which no fault
// is to blame. The store's own manifests decide what is saved.
const (
	backupIsTimely = "the backup has a message in time"
	ageIsHonest    = "the backup's age counts every message"
)

// Limits in backup intervals, of which six are a minute by default.
const (
	timelyIntervals   = 6
	ageErrorIntervals = 2
)

// backupAges follows one unsaved message per partition.
type backupAges struct {
	isWatching bool
	watches    map[model.GroupID]*backupWatch
	traffic    map[*Node]*storeTraffic
}

// backupWatch lasts until the backup has the messages below end, or the leader changes.
type backupWatch struct {
	end   model.Offset
	index uint64 // of the first manifest that can have them; 0 until they are uploaded

	leader     *Node
	boot, term uint64
	failures   uint64 // of the leader's work on the store, at the last look
	lastIndex  uint64 // of its log, at the last look
	storeTime  time.Duration

	running   time.Duration // the time for which the leader has run
	unexcused time.Duration // the part of it in which nothing kept it from saving them
}

// storeTraffic measures how long one life of a node has had requests in flight.
type storeTraffic struct {
	boot     uint64
	inFlight int
	since    time.Duration
	total    time.Duration
}

func (a *backupAges) trafficOf(n *Node) *storeTraffic {
	t := a.traffic[n]
	if t == nil || t.boot != n.Boot {
		t = &storeTraffic{boot: n.Boot}
		a.traffic[n] = t
	}
	return t
}

// update returns the total up to now.
func (t *storeTraffic) update(now time.Duration) time.Duration {
	if t.inFlight > 0 {
		t.total += now - t.since
	}
	t.since = now
	return t.total
}

// noteRequest returns the function that notes the response.
func (a *backupAges) noteRequest(n *Node) (answered func()) {
	t := a.trafficOf(n)
	t.update(n.World.Loop.Now)
	t.inFlight++
	return func() {
		t.update(n.World.Loop.Now)
		t.inFlight--
	}
}

// noteUploaded takes a partition's uploaded end, and the applied index at which the previous one was seen.
func (a *backupAges) noteUploaded(g model.GroupID, end model.Offset, before uint64) {
	if watch := a.watches[g]; watch != nil && watch.index == 0 && end >= watch.end {
		watch.index = before + 1
	}
}

func (b *Objects) backupInterval() time.Duration {
	return cmp.Or(b.w.Opts.Timing.BackupEvery, 10*time.Second)
}

func (b *Objects) watchAges() {
	if b.ages.isWatching {
		return
	}
	b.ages.isWatching, b.ages.traffic = true, map[*Node]*storeTraffic{}
	period := b.backupInterval() / 4
	var look func()
	look = func() {
		for _, g := range slices.Sorted(maps.Keys(b.partitions)) {
			b.checkAge(g, period)
		}
		b.w.Loop.After(period, look)
	}
	b.w.Loop.After(period, look)
}

// checkAge judges the time that has passed since the last look at a partition.
func (b *Objects) checkAge(g model.GroupID, passed time.Duration) {
	n := b.w.LeaderOf(g)
	if n == nil || b.Store == nil || b.Damaged || b.deleted[g] {
		delete(b.ages.watches, g)
		return
	}
	shard := n.Host.Shard()
	view, catalog := shard.Replica(g).View(), shard.Catalog()
	watch := b.ages.watches[g]
	isSaved := watch != nil && watch.index != 0 && uint64(b.NewestManifest(g).First) >= watch.index
	if watch == nil || isSaved || watch.leader != n || watch.boot != n.Boot || watch.term != view.Term {
		delete(b.ages.watches, g)
		hasBackup := catalog != nil && catalog.Tiering().Marked && !catalog.Tiering().Restoring
		if end := view.Machine.(*partition.Machine).MessagesEnd(); hasBackup && end > b.partitions[g].TieredEnd {
			b.ages.watches[g] = &backupWatch{end: end, leader: n, boot: n.Boot, term: view.Term,
				storeTime: b.ages.trafficOf(n).update(b.w.Loop.Now)}
		}
		return
	}
	if n.Paused || n.cpu.blocked { // its loop answers no scrape, so it reports no age
		return
	}

	stats, storeTime := shard.Tier(), b.ages.trafficOf(n).update(b.w.Loop.Now)
	watch.running += passed
	if stats.MessagesAge < watch.running*9/10-ageErrorIntervals*b.backupInterval() { // clocks drift
		b.w.Violate(ageIsHonest, "%s reports %v, but offset %d of group %d has waited for %v",
			n.ID, stats.MessagesAge, watch.end-1, g, watch.running)
	}
	switch {
	case !stats.Available || stats.Failures != watch.failures || catalog.ClusterVersion() < compat.V8:
		watch.unexcused = 0 // a retry backs off
	case view.Applied >= watch.lastIndex: // the group commits
		watch.unexcused += max(0, passed-(storeTime-watch.storeTime))
	}
	watch.failures, watch.lastIndex, watch.storeTime = stats.Failures, view.Last, storeTime
	if watch.unexcused > timelyIntervals*b.backupInterval() {
		b.w.Violate(backupIsTimely, "%s has not saved offset %d of group %d in %v, of which %v were without a fault",
			n.ID, watch.end-1, g, watch.running, watch.unexcused)
	}
}
