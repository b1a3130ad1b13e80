package world

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
	"github.com/tapedeck/tapedeck/sim/simnet"
)

// World is one simulated cluster with its clients' links: what runs and
// scenarios are both made of.
type World struct {
	// Deletable is the highest offset of a DeleteRecords, which are all for the first topic's partition 0.
	Deletable model.Offset

	Opts  config.Options
	Loop  Loop
	Trace *Trace
	Net   *simnet.Net
	Nodes []*Node
	IDs   []model.NodeID

	tape       *random.Reader // the decisions that are given; nil: none
	Disks      *random.Stream // delays of disk work
	stalls     *random.Stream // of the lanes
	links      *random.Stream // client links
	Crashes    *random.Stream // what a crash keeps
	Invariants *Invariants
	// Broken is the first violated invariant; the run stops there.
	Broken    *Violation
	Faults    []checker.Annotation
	Probes    map[string]int // how often something worth reaching was reached
	request   uint64
	checkedAt time.Duration // of the last checkTimeAdvances

	replays *random.Stream // which checkpoints are held to the live state
	Harms   *random.Stream // what a stopped node's disk does, and when it is started again
	Nemesis Injector       // nil before the faults of a run begin, and in scenarios
	retired bool           // some node was removed for good
	Harmed  int            // how often a copy was lost, or given up to be made anew
	// Destroyed has the partitions of which a scenario may have damaged the last copy of a message.
	// New replicas lack it too.
	Destroyed []model.GroupID
	Rebuilds  int            // asked for by the operator, and not answered plainly
	Choices   config.Choices // live at the moment
	chooser   *random.Stream
	Founded   int // nodes that founded the cluster; the others joined
	// stoppedCatalog is the newest catalog that a node had applied when it stopped.
	stoppedCatalog call.Catalog
	Versions       Versions
	Objects        *Objects
	KeyHashes      map[string]model.KeyHash // of the topics that any node has applied
	Placement      Placement
	FlagMistake    FlagMistake
	clockFaults    clockFaults
	skipped        skippedTime
	// unsupportedClocks says that this cluster, or the one that it was restored from, may lack a majority of good clocks.
	UnsupportedClocks bool
	UsedExcuses       []string // by name
	// Tap, if not nil, sees each operation of a node and decides its fate.
	Tap       func(Operation) simdisk.Fate
	callNames [256]string // by kind
	// OnCoordinator, if not nil, runs after a replica of a coordinator has applied entries.
	OnCoordinator func(*replica.View, *consumergroup.Machine)
	// Configure adjusts the settings of each node that starts.
	Configure []func(*node.Config)
}

// Violation is a broken invariant: which, where, when, and what was seen.
type Violation struct {
	Invariant string
	Detail    string
	At        time.Duration
}

// String is one line.
func (v *Violation) String() string {
	return fmt.Sprintf("%s at %.6fs: %s", v.Invariant, v.At.Seconds(), v.Detail)
}

func New(o config.Options, see View) *World {
	play := o.Tape.Play()
	w := &World{
		Opts:    o,
		tape:    play,
		Trace:   newTrace(see.Line),
		Probes:  map[string]int{},
		Disks:   play.Stream(o.Seed, "disks"),
		stalls:  play.Stream(o.Seed, "stalls"),
		links:   play.Stream(o.Seed, "client links"),
		Crashes: play.Stream(o.Seed, "crashes"),
		Harms:   play.Stream(o.Seed, "harm"),
		replays: play.Stream(o.Seed, "replay"),
		Choices: o.Choices,
		chooser: play.Stream(o.Seed, "choices"),
		Founded: o.Nodes,

		UnsupportedClocks: !o.SupportsClocks(),
	}
	w.Invariants = newInvariants(w)
	w.Versions = newVersions(w)
	w.Objects = newObjects(w)
	w.KeyHashes = map[string]model.KeyHash{}
	w.Trace.world, w.Trace.film = w, see.Film
	w.Net = simnet.New(netOptions(o.Network), outside{w}, play.Stream(o.Seed, "network").Rand)
	clocks := play.Stream(o.Seed, "clocks")
	for i := range o.Nodes {
		w.IDs = append(w.IDs, model.NodeID(fmt.Sprintf("n%d", i+1)))
		offset := clocks.Between(-o.Clock.MaxOffset, o.Clock.MaxOffset)
		drift := int64(clocks.Between(-time.Duration(o.Clock.MaxDrift), time.Duration(o.Clock.MaxDrift)))
		w.Nodes = append(w.Nodes, newNode(w, i, newClock(offset, drift)))
	}
	if see.Film != nil {
		see.Film.Begin(w)
	}
	return w
}

// Stream is the random source of the named concern.
func (w *World) Stream(name string) *random.Stream { return w.tape.Stream(w.Opts.Seed, name) }

func netOptions(o config.NetworkOptions) simnet.Options {
	return simnet.Options{MinDelay: o.MinDelay, MaxDelay: o.MaxDelay, Loss: int(o.Loss),
		Duplicate: int(o.Duplicate), Reorder: int(o.Reorder), Burst: int(o.Burst), Damage: int(o.Damage),
		Bandwidth: o.Bandwidth}
}

// Fault traces something that breaks or mends, and keeps it for the picture.
func (w *World) Fault(who model.NodeID, k Kind, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	at := checker.Moment(w.Elapsed())
	w.Faults = append(w.Faults, checker.Annotation{Tag: string(who), From: at, To: at, Text: KindNames[k] + " " + text})
	w.Trace.Say(w.Loop.Now, string(who), k, "%s", text)
}

// Violate records a broken invariant; the first one counts.
func (w *World) Violate(invariant, format string, args ...any) {
	if w.Broken == nil {
		w.Broken = &Violation{Invariant: invariant, Detail: fmt.Sprintf(format, args...), At: w.Loop.Now}
		w.Trace.Say(w.Loop.Now, "check", KindPhase, "VIOLATED %s: %s", invariant, w.Broken.Detail)
	}
}

// Run advances virtual time by d, or until stop says so. It ends early when an
// invariant breaks.
func (w *World) Run(d time.Duration, stop func() bool) {
	limit := w.Loop.Now + d
	for w.Broken == nil && (stop == nil || !stop()) {
		if !w.Loop.step(limit) {
			return
		}
		if w.Loop.Ran%stallEvents == 0 {
			w.checkTimeAdvances()
		}
	}
}

func (w *World) Node(id model.NodeID) *Node {
	for _, n := range w.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// outside connects the network to the world.
type outside struct{ w *World }

func (o outside) After(d time.Duration, run func()) { o.w.Loop.After(d, run) }
func (o outside) Now() time.Duration                { return o.w.Loop.Now }

func (o outside) Deliver(from, to model.NodeID, data []byte) { o.w.Node(to).packet(from, data) }
func (o outside) Down(at, peer model.NodeID)                 { o.w.Node(at).peerDown(peer) }

// choose implements choice.Func for all nodes. After the faults the code is left
// to itself.
func (w *World) choose(site choice.Site) bool {
	one := w.Choices[site]
	if one == 0 || w.chooser.Uint64N(one) != 0 {
		return false
	}
	w.Probe("chose " + string(site))
	return true
}
