package config

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// HarmOptions are what befalls disks beyond a crash's loss of unsynced data. A
// mean time between two strikes of each kind, 0 for never, and a mean time until
// it is over.
type HarmOptions struct {
	Full, FullFor     time.Duration // the disk is full or nearly so; if not 0, nodes see their free space
	Fail, FailFor     time.Duration // a call fails with EIO; the node stops, and is started after FailFor
	Damage, DamageFor time.Duration // durable bytes change while the node is down
	Wipe, WipeFor     time.Duration // the node comes back with an empty folder
	SetBack           time.Duration // the folder is that of a while ago
	SetBackFor        time.Duration // how long ago
	Astray, AstrayFor time.Duration // the node is started on another folder, an empty one, and later on its own again
	Replay            random.Rate   // probability that a checkpoint is replayed and compared with the live state
	MixedSettings     random.Rate   // probability that a node starts with its own limits and timing

	Capacity  uint64        // bytes of the smallest disk, which only the operator enlarges; 0: no limit
	StopDelay time.Duration // how long a process may last after a fatal error
}

// drawHarm draws which harm befalls the run. Each kind is off in most seeds.
func drawHarm(s *random.Stream, o *Options) {
	second := time.Second
	h := &o.Harm
	seldom := func(lo, hi time.Duration) time.Duration {
		if d := s.Between(lo, hi); s.IntN(4) == 0 {
			return d
		}
		return 0
	}
	h.Full, h.FullFor = seldom(5*second, 15*second), s.Between(second, 6*second)
	h.Fail, h.FailFor = seldom(4*second, 15*second), s.Between(second/10, 4*second)
	h.Damage, h.DamageFor = seldom(6*second, 15*second), s.Between(second/10, 4*second)
	h.Wipe, h.WipeFor = seldom(6*second, 20*second), s.Between(second/10, 4*second)
	h.SetBack, h.SetBackFor = seldom(6*second, 20*second), s.Between(second, 8*second)
	h.Replay = random.Pick[random.Rate](s, 0, 0, 500, 2000)
	if h.Full > 0 {
		o.Limits.FreeLow = random.Pick[uint64](s, 4<<10, 64<<10)
		o.Limits.FreeHigh = 2 * o.Limits.FreeLow
	}
}

// drawPermanentFaults gives some seeds disks that the workload fills, and lets some lose a node for good.
func drawPermanentFaults(s *random.Stream, o *Options) {
	o.Harm.StopDelay = random.Pick(s, 0, 50*time.Millisecond, 2*time.Second)
	o.Operator.Replace = random.Pick(s, 0, 0, 0, 0, 6*time.Second)
	if capacity := random.Pick[uint64](s, 0, 0, 0, 0, 160<<10, 320<<10); capacity > 0 && o.Harm.Full == 0 {
		o.Harm.Capacity, o.Operator.FreeSpace = capacity, s.Between(2*time.Second, 8*time.Second)
		o.Limits.FreeLow, o.Limits.FreeHigh = 64<<10, 96<<10
	}
}

// drawAmbush makes faults wait for their moment in some seeds, and in all that have
// nacks in order: no other fault finds one on its way.
func drawAmbush(s *random.Stream, o *Options) {
	if d := s.Between(2*time.Second, 6*time.Second); s.IntN(3) == 0 || o.GivesBackInOrder() {
		o.Faults.Ambush = d
	}
}

// ObjectOptions describe the object store and its faults. With the zero value there is no store.
type ObjectOptions struct {
	Latency           time.Duration // of a request, at most; 0: no store
	LocalRetention    time.Duration // of the workload's topics; 0: the default, longer than any run
	Outage, OutageFor time.Duration // mean time between outages, and their mean length
	Slow              random.Rate   // probability that a request takes seconds
	Fail              random.Rate   // probability that a request fails; a write may take effect now or later
	Corrupt           random.Rate   // probability that a read or upload is corrupt
	Stale             random.Rate   // probability that a listing is stale
	Interrupt         random.Rate   // probability that a request is a fault point
	// Disaster is when, after the start of the faults, the store is copied for a restore that follows the
	// run; 0: no restore. If the faults end earlier, the store is copied at the end of the run.
	Disaster time.Duration
	CopyFor  time.Duration // that copy lists the store and then takes this long; 0: it is atomic
	FollowUp FollowUp
	// Lose makes the store lose data objects after the run: up to this many of each partition in the copy for a
	// further restore, and then one of each partition that has the messages on disk.
	Lose int
	// RestoreFaults is the mean time between faults at the operations of a restore; 0: none.
	RestoreFaults time.Duration
}

// FollowUp is what happens to a restored cluster.
type FollowUp uint32

// Follow-ups. Scenario files use their numbers, 0 to 4.
const (
	NoFollowUp   FollowUp = iota
	RollBack              // all directories are set back to a cold copy, and the result is restored
	RefuseWrites          // the store serves only reads from then on
	RestoreChain          // it is restored again, followed by DeleteTopics
	DeleteTopics          // it takes ownership of its source and deletes all topics
)

// drawStoreMistakes lets the operator err in the seeds that restore a backup.
func drawStoreMistakes(s *random.Stream, o *ObjectOptions) {
	if o.Disaster > 0 {
		o.CopyFor = random.Pick(s, 0, s.Between(time.Second, 8*time.Second))
		o.FollowUp = random.Pick(s, NoFollowUp, RollBack, RollBack, RefuseWrites, RestoreChain, RestoreChain)
	}
}

// drawObjects gives half of the seeds an object store, with tiny pages, blocks and caches.
func drawObjects(s *random.Stream, o *Options) {
	o.Limits.MaxSegments = random.Pick(s, 0, 0, 16, 32)
	if s.IntN(2) != 0 {
		drawStore(s, o)
	}
}

func drawStore(s *random.Stream, o *Options) {
	o.Objects = ObjectOptions{Latency: s.Between(time.Millisecond, 60*time.Millisecond),
		LocalRetention: random.Pick(s, 0, time.Second, time.Second, time.Second, 4*time.Second),
		Outage:         often(s, 6*time.Second, 20*time.Second), OutageFor: s.Between(time.Second/2, 6*time.Second),
		Slow: random.Pick[random.Rate](s, 0, 30, 300), Fail: random.Pick[random.Rate](s, 0, 100, 600),
		Corrupt: random.Pick[random.Rate](s, 0, 100, 600),
		Stale:   random.Pick[random.Rate](s, 0, 500, 3000), Interrupt: random.Pick[random.Rate](s, 0, 10, 50)}
	o.Timing.BackupEvery = s.Between(time.Second, 3*time.Second)
	o.Limits.ObjectPageEntries = random.Pick(s, 2, 3, 8)
	o.Limits.ObjectBlockBytes = random.Pick(s, 256, 1<<10, 16<<10)
	o.Limits.ObjectCacheBytes = random.Pick(s, 16<<10, 128<<10, 4<<20)
	o.Objects.Disaster = random.Pick(s, 0, 0, s.Between(time.Second, o.Safety), time.Hour)
}
