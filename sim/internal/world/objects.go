package world

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// Probes of the object store, in addition to its faults.
const (
	probeStoreOutage   = "store outage"
	probeStoreSlow     = "store response is slow"
	probeCacheFull     = "object cache full"
	probeObjectDeleted = "object deleted by retention"
	probeTopicSwept    = "object of a deleted topic deleted"
	probeEvictedInCopy = "eviction during a replica copy"
)

var objectProbes = []string{probeStoreOutage, probeStoreSlow, probeCacheFull,
	probeObjectDeleted, probeTopicSwept, probeEvictedInCopy,
	ProbeRestored, ProbeRestoredTwice, ProbeCursorClamped, probeSourceDeleted,
	ProbeCopyIncomplete, probeRolledBack, ProbeWritesRefused, ProbeOwnedDeleted,
	string(simstore.Failure), string(simstore.LostResponse), string(simstore.LatePut), string(simstore.LateDelete),
	string(simstore.CorruptPut), string(simstore.ShortRead), string(simstore.CorruptRead), string(simstore.StaleListing)}

// maxStoreDelay bounds slow responses and late writes.
const maxStoreDelay = 4 * time.Second

// Objects is the world's object store.
type Objects struct {
	w       *World
	Store   *simstore.Store // nil: none
	rand    *random.Stream
	faulty  bool // random faults are on
	Down    bool // requests fail
	Stalled bool // requests wait
	Damaged bool // a scenario has destroyed an object
	// ChunksLost is set by NotePlan.
	ChunksLost bool

	RefusesPut, RefusesDelete bool

	requester *Node          // whose work is running
	forced    simstore.Fault // of the current request
	variant   uint64         // see FailWith

	// What was committed, as far as any replica has applied it.
	partitions map[model.GroupID]*TieredPartition
	deleted    map[model.GroupID]bool
	cluster    string // the first element of its keys
	ClusterID  uint64
	Groups     map[string]model.GroupID // by topic/partition
	History    map[model.GroupID][]TieredPartition

	predatesStore map[model.TopicID]bool
	staysOnDisk   map[model.GroupID]bool // see observeLocalRetention

	Coordinators  map[model.SubscriptionID]model.GroupID
	promised      map[model.GroupID]model.Offset // see Backup
	firstNewGroup model.GroupID                  // after those that a restore imported

	AtDisaster *Backup         // see ObjectOptions.Disaster
	Restored   bool            // the cluster starts from a backup
	OwnsSource bool            // the operator has allowed the deletion of the source's objects
	RolledBack bool            // all directories were set back
	undone     *simstore.Store // at that moment

	atColdCopy []objectstore.Info // the cluster's objects when the directories were copied

	ages backupAges
}

// forget clears what is known about the cluster's history.
func (b *Objects) forget() {
	b.partitions, b.deleted = map[model.GroupID]*TieredPartition{}, map[model.GroupID]bool{}
	b.Groups, b.History = map[string]model.GroupID{}, map[model.GroupID][]TieredPartition{}
	b.predatesStore, b.staysOnDisk = map[model.TopicID]bool{}, map[model.GroupID]bool{}
	b.Coordinators, b.promised = map[model.SubscriptionID]model.GroupID{}, map[model.GroupID]model.Offset{}
	b.ages.watches = map[model.GroupID]*backupWatch{}
}

func newObjects(w *World) *Objects {
	b := &Objects{w: w}
	b.forget()
	if w.Opts.Objects.Latency > 0 {
		b.rand = w.Stream("object store")
		b.Attach(simstore.New())
	}
	return b
}

func (b *Objects) Attach(store *simstore.Store) {
	b.Store, store.Inject, store.Deleting, store.Request = store, b.inject, b.checkDeletion, b.report
	store.Changed = b.traceChange
	b.watchAges()
	store.Later = func(apply func()) { b.w.Loop.After(b.rand.Between(0, maxStoreDelay), apply) }
}

// forNode returns the value for node.Config.
func (b *Objects) forNode() objectstore.Store {
	if b.Store == nil {
		return nil
	}
	return b.Store
}

// LocalRetention returns the setting for a topic with the given retention.
func (b *Objects) LocalRetention(retention time.Duration) time.Duration {
	return min(b.w.Opts.Objects.LocalRetention, cmp.Or(retention, model.DefaultRetention))
}

func (b *Objects) inject(f simstore.Fault) bool {
	o := &b.w.Opts.Objects
	switch f {
	case b.forced:
		return true
	case simstore.CorruptPut, simstore.CorruptRead, simstore.ShortRead:
		return b.hit(o.Corrupt, string(f))
	case simstore.RefusedPut:
		return b.RefusesPut
	case simstore.RefusedDelete:
		return b.RefusesDelete
	case simstore.StaleListing:
		return b.hit(o.Stale, string(f))
	}
	return b.Down || b.hit(o.Fail, string(f))
}

func (b *Objects) hit(r random.Rate, probe string) bool {
	hit := b.faulty && b.rand.Hit(r)
	if hit {
		b.w.Probe(probe)
	}
	return hit
}

// StartFaults turns random faults on until heal.
func (b *Objects) StartFaults() {
	w, o := b.w, &b.w.Opts.Objects
	if o.Disaster > 0 {
		w.Loop.After(o.Disaster, func() {
			if b.faulty {
				b.copyForDisaster()
			}
		})
	}
	if b.faulty = b.Store != nil; !b.faulty || o.Outage == 0 {
		return
	}
	s := w.Stream("object store outages")
	var toggle func()
	toggle = func() {
		switch {
		case !b.faulty:
		case b.Down || b.Stalled:
			b.Down, b.Stalled = false, false
			w.Fault("all", KindNotice, "store outage ends")
			w.Loop.After(s.About(o.Outage), toggle)
		default:
			b.Down = s.IntN(2) == 0
			b.Stalled = !b.Down
			w.Probe(probeStoreOutage)
			w.Fault("all", KindNotice, "store outage begins, stalled=%t", b.Stalled)
			w.Loop.After(s.About(o.OutageFor), toggle)
		}
	}
	w.Loop.After(s.About(o.Outage), toggle)
}

func (b *Objects) Heal() { b.faulty, b.Down, b.Stalled = false, false, false }

func (b *Objects) delay() time.Duration {
	if b.hit(b.w.Opts.Objects.Slow/2, probeStoreSlow) {
		return b.rand.Between(0, maxStoreDelay)
	}
	return b.rand.Near(0, b.w.Opts.Objects.Latency/2)
}

// request runs work of a node's object lane, with a delay in each direction.
func (b *Objects) request(n *Node, work node.Work) {
	answered := b.ages.noteRequest(n)
	var arrive func()
	arrive = n.live(func() {
		if b.Stalled {
			b.w.Loop.After(250*time.Millisecond, arrive)
			return
		}
		b.requester = n
		then := work()
		b.requester, b.forced = nil, ""
		respond := n.live(func() {
			answered()
			n.enter(kindLane, 0, then)
			b.checkCache(n)
		})
		if l := (node.Lane{Kind: node.LaneObject}); n.delayed(l) {
			n.delays[l].add(n, func() { b.w.Loop.After(0, respond) })
			return
		}
		b.w.Loop.After(b.delay(), respond)
	})
	b.w.Loop.After(b.delay(), arrive)
}

// FailWith selects how a write fails that the tap is about to fail: at once, although it
// took effect, or with a later effect.
func (b *Objects) FailWith(variant uint64) { b.variant = variant % 3 }

// report asks the tap whether a request fails.
func (b *Objects) report(op, key string) {
	if b.forced = ""; b.requester == nil || b.w.Tap == nil || b.requester.reportStore(op, key) == simdisk.Proceed {
		return
	}
	b.forced = simstore.Failure
	switch op {
	case "put":
		b.forced = [...]simstore.Fault{simstore.Failure, simstore.LostResponse, simstore.LatePut}[b.variant]
	case "delete":
		b.forced = [...]simstore.Fault{simstore.Failure, simstore.LostResponse, simstore.LateDelete}[b.variant]
	}
}
