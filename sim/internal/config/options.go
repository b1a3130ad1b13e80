package config

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Options are everything a run depends on. FromSeed draws them; a scenario or
// a shrinker sets them. The zero value of a rate or mean turns its fault off.
type Options struct {
	Seed         uint64
	Nodes        int
	Coordinators uint32
	Topics       []TopicOptions
	Timing       core.Timing
	Limits       core.Limits
	Network      NetworkOptions
	Disk         DiskOptions
	Clock        ClockOptions
	Faults       FaultOptions
	Load         LoadOptions
	Work         []WorkOptions
	Harm         HarmOptions
	Operator     OperatorOptions
	Objects      ObjectOptions
	Choices      Choices
	Journal      JournalOptions
	Tape         *random.Tape // decisions that take the place of draws; nil: none. A scenario has none.
	// Planned puts Strikes in place of the habits of Faults and Harm.
	Planned bool
	Strikes []Strike
	// Safety is how long clients work while faults strike; Liveness how long
	// after healing everything must have succeeded.
	Safety, Liveness time.Duration
}

// JournalOptions hand in a journal engine for the simulated one. The package is
// pure, so an engine that writes real files comes from outside.
type JournalOptions struct {
	Name string // for people; empty: the simulated engine
	// New is an engine over a folder of a node's simulated disk, which must be the
	// truth: what a crash loses there is lost. It must depend on nothing else, or a
	// seed is not a run. Close is called on each engine, also after its process died.
	New func(fsys disk.FS, dir string) record.Engine
}

// TopicOptions is one topic of the run.
type TopicOptions struct {
	Name           string
	Partitions     uint32
	Replicas       uint32
	RetentionTime  time.Duration // 0: the default, longer than any run
	RetentionBytes uint64        // 0: unbounded
}

// NetworkOptions are the weather between nodes, and between clients and nodes.
type NetworkOptions struct {
	MinDelay, MaxDelay                     time.Duration
	Loss, Duplicate, Reorder, Burst        random.Rate
	Damage                                 random.Rate // probability that a bit of a packet is flipped
	ClientMinDelay, ClientMaxDelay         time.Duration
	ClientLossOfRequest, ClientLossOfReply random.Rate
	Bandwidth                              int // between nodes, in bytes per second and direction; 0: unlimited
}

// DiskOptions are how long disk work takes, and what a crash does to unsynced data.
type DiskOptions struct {
	MinSync, MaxSync   time.Duration // of a journal write with its sync
	MinWrite, MaxWrite time.Duration // of a segment write or a read
	Stall              random.Rate   // probability that an fsync, or other work of the disk, takes StallFor
	SyncStall          random.Rate   // the same for a sync of segments, which is far rarer
	StallFor           time.Duration
	TornTail           random.Rate // probability that a crash keeps part of the queued journal writes
}

// ClockOptions are how the nodes' clocks differ.
type ClockOptions struct {
	MaxOffset time.Duration // of the wall clock, either way
	MaxDrift  int64         // parts per million, either way
}

// FaultOptions are the nemesis' habits: a mean time between two strikes of each
// kind, 0 for never, and a mean time until it is undone.
type FaultOptions struct {
	Crash, CrashFor     time.Duration
	PowerCut            time.Duration // of all nodes at once
	Pause, PauseFor     time.Duration // also of CPU limits and blocked event loops
	Cut, CutFor         time.Duration // both ways between two nodes
	OneWay, OneWayFor   time.Duration
	Isolate, IsolateFor time.Duration
	Hold, HoldFor       time.Duration // packets held, then released in a burst
	Reset               time.Duration
	SlowDisk, SlowFor   time.Duration
	HangDisk, HangFor   time.Duration // it completes nothing
	Jump                time.Duration // of a wall clock
	MaxJump             time.Duration
	Jumpers             int           // of the nodes, the first, whose clocks may jump; 0: all of them
	Freeze, FreezeFor   time.Duration // a wall clock stands still, then is set right
	ClockStep, StepFor  time.Duration // several wall clocks step together, and may be corrected
	Bridge, BridgeFor   time.Duration // two halves hear each other only through one node
	SlowLink, LinkFor   time.Duration // all between two nodes takes far longer
	Rolling             time.Duration // every node is restarted, one after the other
	Ambush              time.Duration // of any kind, at an operation of a node: see package faultpoints
	DiskCrash           time.Duration // between two steps of a disk operation
	// AimAtLeader is the chance that a strike goes for the leader of some group.
	AimAtLeader random.Rate
}

// LoadOptions are who works with the cluster, and how.
type LoadOptions struct {
	Operations    int // approximate number of client operations in the safety phase
	Stop          int // number of operations after which no new one starts; 0: never
	Keys          int
	Producers     int // idempotent producers per topic
	Plain         int // publishers without a producer ID, per topic
	Subscriptions int // per topic
	Consumers     int // client library consumers per subscription
	Raw           int // consumers per subscription that send late and repeated acks
	Readers       int // clients per topic that fetch without a subscription
	Seekers       int // clients per subscription that seek
	Describers    int // clients per subscription that read its cursors
	Keepers       int // clients per subscription that take snapshots and seek to them
	Rivals        int // pairs of producers that fence each other, per topic
	Push          int // concurrency of a push subscription on the first topic, whose endpoint fails and hangs; 0: none
	PubSub        int // subscribers of a subscription on the first topic that behave like Google's libraries
	Tail          int // 1: a client tails the first topic, and another one with the filter if there is one
	Kafka         int // 1: Kafka producers and a consumer use the first topic; 2: its records are also deleted
	Group         int // members of a Kafka group on the first topic, which crash, pause, leave and have offsets reset
	GroupProtocol int // of their processes: 0 classic, 1 consumer, 2 either
	Share         int // members of a Kafka share group on the first topic, which fail records, close and crash
	ShareKind     int // of its subscription: 0 discards, 1 has dead letters, 2 is an operator's, 3 also has key order
	Schedulers    int // clients that schedule and cancel messages of the first topic
	Compact       int // the first topic is compacted: 1 from the start, 2 from some time on, 3 at times
	Lookups       int // clients that look up timestamps in the first topic; messages then get event times out of order
	Redrive       int // dead letters are republished: 1 to all subscriptions, 2 to the one in which they failed
	Secured       int // 1: the clients are a principal with just the rules that they need; 2: it also has quotas
	Invalid       int // requests per second that are invalid or not permitted
	Visitors      int // clients per topic with a subscription that expires after being idle for Unused
	Unused        time.Duration
	// MinLag is the minimum compaction lag, under steady writes at the end; 0: at most 2s, and no such writes.
	MinLag     time.Duration
	Latecomers int // clients per topic that create a subscription during the run, at the end or at a time
	Payload    int // maximum payload size in bytes
	Session    time.Duration
	// AckDeadline is that of the subscriptions with the timeout Session; 0: the same.
	AckDeadline time.Duration
	Restart     random.Rate // probability that a consumer crashes and restarts at each step
	Filtered    int         // subscriptions per topic that have a filter
	Wanted      int         // a filter matches one in this many messages; 0: messages have no tags
	Filter      int         // variant of the filter expression
	Scattered   int         // one in this many batches goes to a random node instead of the leader; 0: none
	Compressed  int         // producers per topic that compress; if not 0, another client sends malformed batches
	Contract    int         // selects the contracts that are checked after the run, from 1; 0: none
	Progress    int         // 1: a drawn workload checks afterwards that work gets done
	Model       int         // 1: generated requests are checked afterwards against the reference model
	Prefetch    int         // 1: most consumers with handlers prefetch by time, and give back what waits too long
	Pauses      int         // 1: subscriptions are paused for short times
	// Pace makes workers, seekers and keepers act so many times as often, and gives each worker a mix
	// of actions of its own; 0: the usual intervals and mix.
	Pace  int
	Brief int // 1: the liveness phase loses no node and waits less
	// Minority is the fault that one node has in the liveness phase: 1 down, 2 a slow disk, 3 a full disk, 4 damaged
	// segments, 5 a wrong clock, 6 a bad link; 0: none.
	Minority int
	// SetupFaults is the mean time between faults while the cluster and its topics are created; 0: none.
	SetupFaults time.Duration

	IDs      int           // percentage of the publishers' messages that have an ID; half of them repeat one
	IDWindow time.Duration // that the topics are given; 0: they keep the default
}

// String prints the options one concern a line.
func (o Options) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed      %d\n", o.Seed)
	fmt.Fprintf(&b, "features  %s\n", strings.Join(o.Features(), " "))
	fmt.Fprintf(&b, "cluster   nodes=%d coordinators=%d\n", o.Nodes, o.Coordinators)
	for _, t := range o.Topics {
		fmt.Fprintf(&b, "topic     %s partitions=%d replicas=%d retention=%v,%d\n", t.Name, t.Partitions, t.Replicas,
			t.RetentionTime, t.RetentionBytes)
	}
	fmt.Fprintf(&b, "phases    safety=%v liveness=%v\n", o.Safety, o.Liveness)
	fmt.Fprintf(&b, "timing    %s\n", fields(o.Timing))
	fmt.Fprintf(&b, "limits    %s\n", fields(o.Limits))
	fmt.Fprintf(&b, "network   %s\n", fields(o.Network))
	fmt.Fprintf(&b, "disk      %s\n", fields(o.Disk))
	fmt.Fprintf(&b, "clock     %s\n", fields(o.Clock))
	fmt.Fprintf(&b, "faults    %s\n", fields(o.Faults))
	fmt.Fprintf(&b, "load      %s\n", fields(o.Load))
	for i := range o.Work {
		fmt.Fprintf(&b, "work      %s\n", fields(o.Work[i]))
	}
	fmt.Fprintf(&b, "harm      %s\n", fields(o.Harm))
	fmt.Fprintf(&b, "operator  %s\n", fields(o.Operator))
	fmt.Fprintf(&b, "objects   %s\n", fields(o.Objects))
	fmt.Fprintf(&b, "choices   %v\n", o.Choices) // fmt sorts by site
	fmt.Fprintf(&b, "journal   %s\n", cmp.Or(o.Journal.Name, "simulated"))
	return b.String()
}

// fields prints a struct as name:value pairs without its braces.
func fields(v any) string { return strings.Trim(fmt.Sprintf("%+v", v), "{}") }

// FromSeed draws a run's options: which faults, how often, how large a
// cluster, how tight its limits. Limits are tiny, so that rare paths are
// daily bread.
func FromSeed(seed uint64) Options { return draw(seed, nil) }

// MixedFromSeed draws a long run with many features and faults, also for a seed that is usually focused.
func MixedFromSeed(seed uint64) Options {
	var noTape *random.Reader
	return finish(drawMixed(seed, noTape), noTape)
}

// mixedEvery is the number of seeds of which one is mixed. Seed 7 is the manual's example.
const mixedEvery = 16

func draw(seed uint64, tape *random.Reader) Options {
	o := drawMixed(seed, tape)
	if seed%mixedEvery != 7 {
		o = focus(tape.Stream(seed, "options focus"), o)
	}
	return finish(o, tape)
}

// finish draws what focused and mixed seeds have in common.
func finish(o Options, tape *random.Reader) Options {
	drawTopicFeatures(tape.Stream(o.Seed, "options topic features"), &o)
	limitClocks(tape.Stream(o.Seed, "options supported clocks"), &o)
	drawMinority(tape.Stream(o.Seed, "options minority"), &o)
	drawScrubRate(tape.Stream(o.Seed, "options scrub rate"), &o)
	drawGroupProtocol(tape.Stream(o.Seed, "options group protocol"), &o)
	drawShareGroup(tape.Stream(o.Seed, "options share group"), &o)
	o.Load.Tail = random.Pick(tape.Stream(o.Seed, "options tail"), 0, 0, 0, 1)
	o.Load.Prefetch = random.Pick(tape.Stream(o.Seed, "options prefetch"), 0, 1, 1)
	o.Load.Pauses = random.Pick(tape.Stream(o.Seed, "options pauses"), 0, 0, 0, 0, 1)
	drawIDs(tape.Stream(o.Seed, "options message IDs"), &o)
	return o
}

func drawMixed(seed uint64, tape *random.Reader) Options {
	s := tape.Stream(seed, "options")
	o := Options{
		Seed:         seed,
		Nodes:        random.Pick(s, 1, 3, 3, 3, 3, 3, 5, 5),
		Coordinators: random.Pick[uint32](s, 1, 2, 3),
		Safety:       40 * time.Second,
		Liveness:     60 * time.Second,
	}
	drawLargeCluster(tape.Stream(seed, "options large cluster"), &o)
	drawTopics(s, &o)
	drawTiming(s, &o)
	drawLimits(s, &o)
	drawWeather(s, &o)
	drawFaults(s, &o)
	drawLoad(s, &o)
	o.Faults.Jumpers = random.Pick(tape.Stream(seed, "options jumpers"), 0, 1)
	o.Load.Rivals = random.Pick(tape.Stream(seed, "options rivals"), 0, 0, 0, 1)
	o.Load.Keepers = random.Pick(tape.Stream(seed, "options keepers"), 0, 0, 1)
	drawFilters(tape.Stream(seed, "options filters"), &o)
	drawVisitors(tape.Stream(seed, "options visitors"), &o)
	o.Load.Latecomers = random.Pick(tape.Stream(seed, "options latecomers"), 0, 0, 0, 1)
	drawHarm(tape.Stream(seed, "options harm"), &o)
	drawAstray(tape.Stream(seed, "options astray"), &o)
	drawOperator(tape.Stream(seed, "options operator"), &o)
	drawFurther(tape.Stream(seed, "options further faults"), &o)
	drawTight(tape.Stream(seed, "options tight"), &o)
	drawAhead(tape.Stream(seed, "options ahead"), &o)
	drawStraight(tape.Stream(seed, "options straight"), &o)
	drawOutlived(tape.Stream(seed, "options outlived"), &o)
	drawRecent(tape.Stream(seed, "options recent"), &o)
	// How long followers may wait to hear what is committed: the default, or so long that
	// most of them hear it with the next entries. That is a tenth of the events less.
	o.Timing.Tell = random.Pick(tape.Stream(seed, "options tell"), 0, 50*time.Millisecond, 100*time.Millisecond)
	o.Network.Damage = random.Pick[random.Rate](tape.Stream(seed, "options packets"), 0, 0, 0, 10, 200)
	o.Choices = drawChoices(tape.Stream(seed, "options choices"))
	drawWork(tape.Stream(seed, "options work"), &o)
	drawAmbush(tape.Stream(seed, "options ambush"), &o)
	drawRepeats(tape.Stream(seed, "options repeats"), &o)
	drawScattered(&o)
	drawExpansion(tape.Stream(seed, "options expansion"), &o)
	drawUpgrade(tape.Stream(seed, "options upgrade"), &o)
	drawObjects(tape.Stream(seed, "options objects"), &o)
	drawStoreMistakes(tape.Stream(seed, "options store mistakes"), &o.Objects)
	drawVariations(tape.Stream(seed, "options variations"), &o)
	drawPlacement(tape.Stream(seed, "options placement"), &o)
	drawAddresses(tape.Stream(seed, "options addresses"), &o)
	drawPermanentFaults(tape.Stream(seed, "options permanent faults"), &o)
	o.Network.Bandwidth = random.Pick(tape.Stream(seed, "options bandwidth"), 0, 0, 0, 256<<10, 1<<20, 25<<20)
	drawFlagMistakes(tape.Stream(seed, "options flags"), &o)
	drawClockSteps(tape.Stream(seed, "options clock steps"), &o)
	hangs := tape.Stream(seed, "options hanging disks")
	o.Faults.HangDisk = often(hangs, 8*time.Second, 30*time.Second)
	o.Faults.HangFor = hangs.Between(500*time.Millisecond, 8*time.Second)
	return o
}

// Light is a calm cluster with little to do: three nodes, four partitions, five
// publishes a second, heartbeats stretched. It measures what idle time costs.
func Light(safety time.Duration) Options {
	ms := time.Millisecond
	return Options{Seed: 1, Nodes: 3, Coordinators: 1, Safety: safety, Liveness: time.Minute,
		Topics:  []TopicOptions{{Name: "orders", Partitions: 4, Replicas: 3}},
		Timing:  core.Timing{Heartbeat: 500 * ms, Election: 2 * time.Second, MarkAfter: time.Second},
		Limits:  core.Limits{FreeLow: 1, FreeHigh: 2},
		Network: NetworkOptions{MinDelay: ms, MaxDelay: 2 * ms, ClientMinDelay: ms, ClientMaxDelay: 2 * ms},
		Disk:    DiskOptions{MinSync: ms, MaxSync: 2 * ms, MinWrite: ms, MaxWrite: 2 * ms},
		Load: LoadOptions{Operations: int(5 * safety / time.Second), Keys: 8, Producers: 1, Subscriptions: 1,
			Consumers: 0, Payload: 100, Session: 10 * time.Second},
	}
}

func drawTopics(s *random.Stream, o *Options) {
	for _, name := range []string{"orders", "quiet"}[:random.Pick(s, 1, 1, 2)] {
		t := TopicOptions{Name: name, Partitions: random.Pick[uint32](s, 1, 2, 3), Replicas: 1}
		replicas := random.Pick[uint32](s, 3, 3, 3, 5, 1)
		if replicas <= uint32(o.Nodes) {
			t.Replicas = replicas
		} else if o.Nodes >= 3 {
			t.Replicas = 3
		}
		t.RetentionTime = random.Pick(s, 0, 0, 0, 0, 0, 15*time.Second)
		t.RetentionBytes = random.Pick[uint64](s, 0, 0, 0, 0, 0, 20_000)
		o.Topics = append(o.Topics, t)
	}
}

// drawTiming stretches heartbeats: an idle group costs events in proportion.
func drawTiming(s *random.Stream, o *Options) {
	beat := s.Between(75*time.Millisecond, 250*time.Millisecond)
	o.Timing = core.Timing{
		Heartbeat:       beat,
		Election:        4 * beat,
		ReadIndexWait:   2 * time.Second,
		TryTimeout:      time.Second,
		MarkAfter:       s.Between(20*time.Millisecond, MaxMarkAfter),
		CheckpointAfter: random.Pick(s, 3*time.Second, 10*time.Second, time.Minute),
		ScrubEvery:      7 * time.Second,
	}
}

func drawLimits(s *random.Stream, o *Options) {
	o.Limits = core.Limits{
		WindowEntries:    random.Pick(s, 4, 16, 64, 4096),
		WindowBytes:      random.Pick(s, 4<<10, 64<<10, 4<<20),
		InflightMessages: random.Pick(s, 1, 2, 8, 64),
		InflightBytes:    random.Pick(s, 16<<10, 256<<10, 8<<20),
		UncommittedBytes: random.Pick(s, 16<<10, 256<<10, 16<<20),
		HotBytes:         random.Pick(s, 1<<10, 16<<10, 4<<20),
		CheckpointBytes:  int64(random.Pick(s, 16<<10, 128<<10, 1<<20)),
		SegmentBytes:     int64(random.Pick(s, 2<<10, 16<<10, 256<<10)),
		SegmentAge:       random.Pick(s, 5*time.Second, time.Hour),
		FreeLow:          1, FreeHigh: 2,
	}
	o.Limits.SegmentQueueBytes = 4 * o.Limits.SegmentBytes
}

// drawTight leaves, in some seeds, hardly any room for what is not committed: batches
// are larger than raft takes beside anything else.
func drawTight(s *random.Stream, o *Options) {
	if s.IntN(8) == 0 {
		o.Limits.UncommittedBytes = random.Pick(s, 256, 1<<10)
		o.Load.Payload = 2000
	}
}

// drawStraight has batches of any size go straight to their segments, in every other seed.
func drawStraight(s *random.Stream, o *Options) {
	if n := random.Pick(s, 1, 300, 2000); s.IntN(2) == 0 {
		o.Limits.StraightBytes = n
	}
}

// drawAhead leaves, in some seeds, little room for acks ahead of a cursor: of one
// partition, or of all that a coordinator has.
func drawAhead(s *random.Stream, o *Options) {
	if n := random.Pick(s, 1, 2, 12, 48); s.IntN(4) == 0 {
		o.Limits.MaxAhead = n
	}
	if n := random.Pick(s, 1, 1<<10, 4<<10); s.IntN(8) == 0 {
		o.Limits.StateBytes = n
	}
}

// drawAstray has nodes started on a wrong folder in some seeds.
func drawAstray(s *random.Stream, o *Options) {
	if d := s.Between(6*time.Second, 20*time.Second); s.IntN(6) == 0 {
		o.Harm.Astray, o.Harm.AstrayFor = d, s.Between(time.Second/2, 8*time.Second)
	}
}

// drawRecent leaves, in a third of the seeds, the groups of a node less memory for what
// they applied last than each could use alone.
func drawRecent(s *random.Stream, o *Options) {
	if n := random.Pick(s, 1<<10, 4<<10, 16<<10); s.IntN(3) == 0 {
		o.Limits.RecentBytes = n
	}
}

// drawOutlived makes, in some seeds, retention take what was damaged before anybody
// reads it: much goes, and its files stay for long. What has one copy is not damaged.
func drawOutlived(s *random.Stream, o *Options) {
	if s.IntN(10) > 0 || o.Nodes < 3 {
		return
	}
	for i := range o.Topics {
		o.Topics[i].RetentionBytes, o.Topics[i].Replicas = 10_000, max(o.Topics[i].Replicas, 3)
	}
	o.Load.Payload = 200
	o.Limits.SegmentBytes, o.Limits.CheckpointBytes = 2<<10, 1<<20
	o.Limits.SegmentQueueBytes = 4 * o.Limits.SegmentBytes
	o.Timing.CheckpointAfter, o.Timing.ScrubEvery = 10*time.Minute, 25*time.Second
	o.Harm.Damage, o.Harm.DamageFor = s.Between(3*time.Second, 6*time.Second), time.Second
}

func drawWeather(s *random.Stream, o *Options) {
	o.Network = NetworkOptions{
		MinDelay: 200 * time.Microsecond, MaxDelay: s.Between(time.Millisecond, 40*time.Millisecond),
		Loss: random.Pick[random.Rate](s, 0, 0, 10, 200), Duplicate: random.Pick[random.Rate](s, 0, 0, 50, 300),
		Reorder: random.Pick[random.Rate](s, 0, 0, 100, 1000), Burst: random.Pick[random.Rate](s, 0, 20, 200),
		ClientMinDelay: 100 * time.Microsecond, ClientMaxDelay: s.Between(time.Millisecond, 20*time.Millisecond),
		ClientLossOfRequest: random.Pick[random.Rate](s, 0, 20, 200), ClientLossOfReply: random.Pick[random.Rate](s, 0, 20,
			300),
	}
	o.Disk = DiskOptions{
		MinSync: 100 * time.Microsecond, MaxSync: s.Between(time.Millisecond, 20*time.Millisecond),
		MinWrite: 20 * time.Microsecond, MaxWrite: s.Between(100*time.Microsecond, 10*time.Millisecond),
		Stall: random.Pick[random.Rate](s, 0, 10, 100), StallFor: s.Between(50*time.Millisecond, 500*time.Millisecond),
		SyncStall: random.Pick[random.Rate](s, 0, 2000, 5000),
		TornTail:  random.Pick[random.Rate](s, 0, 5000, 9000),
	}
	o.Clock = ClockOptions{
		MaxOffset: random.Pick(s, 0, 50*time.Millisecond, 10*time.Second),
		MaxDrift:  random.Pick[int64](s, 0, 100, 5000),
	}
}

// often draws a mean time between strikes, or never.
func often(s *random.Stream, lo, hi time.Duration) time.Duration {
	if d := s.Between(lo, hi); s.IntN(2) == 0 {
		return d
	}
	return 0
}

func drawFaults(s *random.Stream, o *Options) {
	second := time.Second
	f := &o.Faults
	f.Crash, f.CrashFor = often(s, 4*second, 20*second), s.Between(second/10, 4*second)
	f.Pause, f.PauseFor = often(s, 3*second, 15*second), s.Between(second/10, 3*second)
	f.PowerCut = often(s, 15*second, 40*second)
	f.Cut, f.CutFor = often(s, 3*second, 15*second), s.Between(second/10, 5*second)
	f.OneWay, f.OneWayFor = often(s, 3*second, 15*second), s.Between(second/10, 5*second)
	f.Isolate, f.IsolateFor = often(s, 5*second, 15*second), s.Between(second/10, 5*second)
	f.Hold, f.HoldFor = often(s, 3*second, 15*second), s.Between(second/10, 3*second)
	f.Reset = often(s, second, 10*second)
	f.SlowDisk, f.SlowFor = often(s, 3*second, 15*second), s.Between(second/10, 3*second)
	f.Jump, f.MaxJump = often(s, 3*second, 15*second), random.Pick(s, second, 20*second)
	f.AimAtLeader = random.Pick[random.Rate](s, 0, 5000, 9000)
}

// drawFurther has a stream of its own: what the others are does not depend on it.
func drawFurther(s *random.Stream, o *Options) {
	second := time.Second
	f := &o.Faults
	f.Freeze, f.FreezeFor = often(s, 5*second, 15*second), s.Between(second/10, 8*second)
	f.Bridge, f.BridgeFor = often(s, 5*second, 15*second), s.Between(second/10, 5*second)
	f.SlowLink, f.LinkFor = often(s, 3*second, 15*second), s.Between(second/10, 5*second)
	f.Rolling = often(s, 10*second, 30*second)
}

func drawLoad(s *random.Stream, o *Options) {
	o.Load = LoadOptions{
		Operations: 2000,
		Keys:       random.Pick(s, 1, 4, 16),
		Producers:  random.Pick(s, 1, 2, 3), Plain: random.Pick(s, 0, 1),
		Subscriptions: random.Pick(s, 1, 2), Consumers: random.Pick(s, 1, 2, 3), Raw: random.Pick(s, 0, 1, 2),
		Readers: random.Pick(s, 0, 1), Seekers: random.Pick(s, 0, 1), Describers: random.Pick(s, 0, 1),
		Payload:     random.Pick(s, 16, 200, 2000),
		Session:     random.Pick(s, time.Second, 2*time.Second, 5*time.Second),
		AckDeadline: random.Pick(s, time.Second, time.Second, 2*time.Second, 5*time.Second),
		Restart:     random.Pick[random.Rate](s, 0, 20, 100),
	}
}

// FromTape draws a run's options from a tape, and lets the run follow it.
func FromTape(t random.Tape) Options {
	o := draw(t.Seed, t.Play())
	o.Tape = &t
	return o
}

// MaxMarkAfter is the longest idle time before a sync mark that a seed draws.
const MaxMarkAfter = time.Second

// Deadline returns the ack deadline of the subscriptions.
func (l *LoadOptions) Deadline() time.Duration { return cmp.Or(l.AckDeadline, l.Session) }
