package sim

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// ObjectOptions describe the object store and its faults. With the zero value there is no store.
type ObjectOptions struct {
	Latency           time.Duration // of a request, at most; 0: no store
	LocalRetention    time.Duration // of the workload's topics; 0: the default, longer than any run
	Outage, OutageFor time.Duration // mean time between outages, and their mean length
	Slow              Rate          // of a request: it takes seconds
	Fail              Rate          // of a request: it fails, and a write may take effect now or later
	Corrupt           Rate          // of a read or upload
	Stale             Rate          // of a listing
	Interrupt         Rate          // of a request: its node crashes, pauses or is isolated right after it
	// Disaster is when, after the start of the faults, the store is copied for a restore that follows the
	// run; 0: no restore. If the faults end earlier, the store is copied at the end of the run.
	Disaster time.Duration
}

// Probes of the object store, in addition to its faults.
const (
	probeStoreOutage      = "store outage"
	probeStoreSlow        = "store response is slow"
	probeStoreInterrupted = "node fails after a store request"
	probeCacheFull        = "object cache full"
	probeObjectDeleted    = "object deleted by retention"
	probeTopicSwept       = "object of a deleted topic deleted"
	probeEvictedInCopy    = "eviction during a replica copy"
)

var objectProbes = []string{probeStoreOutage, probeStoreSlow, probeStoreInterrupted, probeCacheFull,
	probeObjectDeleted, probeTopicSwept, probeEvictedInCopy,
	probeRestored, probeRestoredTwice, probeCursorClamped, probeSourceDeleted,
	string(simstore.Failure), string(simstore.LostResponse), string(simstore.LatePut), string(simstore.LateDelete),
	string(simstore.CorruptPut), string(simstore.ShortRead), string(simstore.CorruptRead), string(simstore.StaleListing)}

// maxStoreDelay bounds slow responses and late writes.
const maxStoreDelay = 4 * time.Second

// drawObjects gives half of the seeds an object store, with tiny pages, blocks and caches.
func drawObjects(s *stream, o *Options) {
	o.Limits.MaxSegments = pick(s, 0, 0, 16, 32)
	if s.IntN(2) == 0 {
		return
	}
	o.Objects = ObjectOptions{Latency: s.between(time.Millisecond, 60*time.Millisecond),
		LocalRetention: pick(s, 0, time.Second, time.Second, time.Second, 4*time.Second),
		Outage:         often(s, 6*time.Second, 20*time.Second), OutageFor: s.between(time.Second/2, 6*time.Second),
		Slow: pick[Rate](s, 0, 30, 300), Fail: pick[Rate](s, 0, 100, 600), Corrupt: pick[Rate](s, 0, 100, 600),
		Stale: pick[Rate](s, 0, 500, 3000), Interrupt: pick[Rate](s, 0, 10, 50)}
	o.Timing.BackupEvery = s.between(time.Second, 3*time.Second)
	o.Limits.ObjectPageEntries = pick(s, 2, 3, 8)
	o.Limits.ObjectBlockBytes = pick(s, 200, 1<<10, 16<<10)
	o.Limits.ObjectCacheBytes = pick(s, 16<<10, 128<<10, 4<<20)
	o.Objects.Disaster = pick(s, 0, 0, s.between(time.Second, o.Safety), time.Hour)
}

func (o *Options) objectKnobs() []knob {
	b, l := &o.Objects, &o.Limits
	return []knob{durationKnob("latency", &b.Latency), durationKnob("local_retention", &b.LocalRetention),
		durationKnob("outage", &b.Outage), durationKnob("outage_for", &b.OutageFor), numberKnob("slow", &b.Slow),
		numberKnob("fail", &b.Fail), numberKnob("corrupt", &b.Corrupt), numberKnob("stale", &b.Stale),
		numberKnob("interrupt", &b.Interrupt), durationKnob("backup_every", &o.Timing.BackupEvery),
		numberKnob("page_entries", &l.ObjectPageEntries), numberKnob("block_bytes", &l.ObjectBlockBytes),
		numberKnob("cache_bytes", &l.ObjectCacheBytes), numberKnob("max_segments", &l.MaxSegments),
		durationKnob("disaster", &b.Disaster)}
}

// objects is the world's object store.
type objects struct {
	w       *World
	store   *simstore.Store // nil: none
	rand    *stream
	faulty  bool // random faults are on
	down    bool // requests fail
	stalled bool // requests wait
	damaged bool // a scenario has destroyed an object

	// What was committed, as far as any replica has applied it.
	partitions map[model.GroupID]*tieredPartition
	deleted    map[model.GroupID]bool
	cluster    string // the first element of its keys
	clusterID  uint64
	groups     map[string]model.GroupID // by topic/partition
	history    map[model.GroupID][]tieredPartition

	atDisaster *simstore.Store // see ObjectOptions.Disaster
	restored   bool            // the cluster starts from a backup
	ownsSource bool            // the operator has allowed the deletion of the source's objects
}

func newObjects(w *World) *objects {
	b := &objects{w: w, partitions: map[model.GroupID]*tieredPartition{}, deleted: map[model.GroupID]bool{},
		groups: map[string]model.GroupID{}, history: map[model.GroupID][]tieredPartition{}}
	if w.opts.Objects.Latency > 0 {
		b.rand = w.stream("object store")
		b.attach(simstore.New())
	}
	return b
}

func (b *objects) attach(store *simstore.Store) {
	b.store, store.Inject, store.Deleting = store, b.inject, b.checkDeletion
	store.Later = func(apply func()) { b.w.loop.after(b.rand.between(0, maxStoreDelay), apply) }
}

// forNode returns the value for node.Config.
func (b *objects) forNode() objectstore.Store {
	if b.store == nil {
		return nil
	}
	return b.store
}

// localRetention returns the setting for a topic with the given retention.
func (b *objects) localRetention(retention time.Duration) time.Duration {
	return min(b.w.opts.Objects.LocalRetention, cmp.Or(retention, model.DefaultRetention))
}

func (b *objects) inject(f simstore.Fault) bool {
	o := &b.w.opts.Objects
	switch f {
	case simstore.CorruptPut, simstore.CorruptRead, simstore.ShortRead:
		return b.hit(o.Corrupt, string(f))
	case simstore.StaleListing:
		return b.hit(o.Stale, string(f))
	}
	return b.down || b.hit(o.Fail, string(f))
}

func (b *objects) hit(r Rate, probe string) bool {
	hit := b.faulty && b.rand.hit(r)
	if hit {
		b.w.probe(probe)
	}
	return hit
}

// startFaults turns random faults on until heal.
func (b *objects) startFaults() {
	w, o := b.w, &b.w.opts.Objects
	if o.Disaster > 0 {
		w.loop.after(o.Disaster, func() {
			if b.faulty {
				b.atDisaster = b.store.Clone()
			}
		})
	}
	if b.faulty = b.store != nil; !b.faulty || o.Outage == 0 {
		return
	}
	s := w.stream("object store outages")
	var toggle func()
	toggle = func() {
		switch {
		case !b.faulty:
		case b.down || b.stalled:
			b.down, b.stalled = false, false
			w.fault("all", kindNotice, "store outage ends")
			w.loop.after(s.about(o.Outage), toggle)
		default:
			b.down = s.IntN(2) == 0
			b.stalled = !b.down
			w.probe(probeStoreOutage)
			w.fault("all", kindNotice, "store outage begins, stalled=%t", b.stalled)
			w.loop.after(s.about(o.OutageFor), toggle)
		}
	}
	w.loop.after(s.about(o.Outage), toggle)
}

func (b *objects) heal() { b.faulty, b.down, b.stalled = false, false, false }

func (b *objects) delay() time.Duration {
	if b.hit(b.w.opts.Objects.Slow/2, probeStoreSlow) {
		return b.rand.between(0, maxStoreDelay)
	}
	return b.rand.near(0, b.w.opts.Objects.Latency/2)
}

// request runs work of a node's object lane, with a delay in each direction.
func (b *objects) request(n *simNode, work node.Work) {
	var arrive func()
	arrive = n.live(func() {
		if b.stalled {
			b.w.loop.after(250*time.Millisecond, arrive)
			return
		}
		then := work()
		b.w.loop.after(b.delay(), n.live(func() {
			n.enter(kindLane, 0, then)
			b.checkCache(n)
		}))
		if b.hit(b.w.opts.Objects.Interrupt, probeStoreInterrupted) {
			b.interrupt(n)
		}
	})
	b.w.loop.after(b.delay(), arrive)
}

func (b *objects) interrupt(n *simNode) {
	w := b.w
	fault := Strike{Kind: pick(b.rand, strikeCrash, strikeIsolate, strikePause), Node: n.id,
		Unsynced: []string{string(w.drawUnsynced(b.rand))}}
	w.loop.after(b.rand.between(0, w.opts.Objects.Latency), func() {
		if !b.faulty {
			return
		}
		if undo := w.nemesis.carryOut(&fault); undo != nil {
			w.loop.after(b.rand.about(2*time.Second), func() {
				if b.faulty {
					undo()
				}
			})
		}
	})
}
