package workload

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// clockReadingLifetime is how long a node relies on a peer's last packet for that peer's clock. After the clock is
// set back, the node also ignores new readings for an election timeout.
const clockReadingLifetime = 5 * time.Second

// minority is the node that stays faulty while all clients and background jobs must make progress.
type minority struct {
	node *world.Node // nil: there is none
	mend func()
}

// minorityProbes are by config.LoadFields.Minority.
var minorityProbes = []string{
	config.MinorityDown:       "minority stays down",
	config.MinoritySlow:       "minority stays slow",
	config.MinorityFull:       "minority stays full",
	config.MinorityDamaged:    "minority is damaged",
	config.MinorityWrongClock: "minority keeps a wrong clock",
	config.MinorityBadLink:    "minority keeps a bad link",
}

// failMinority gives the leader of some group the run's lasting fault, if every group can do without it.
func (r *Runner) failMinority() {
	w := r.World
	kind := w.Opts.Load.Minority
	if kind == config.MinorityWrongClock && w.ClockHasMoved() {
		// A node that still holds a reading from before the correction would see two wrong clocks.
		w.Run(w.Opts.Timing.Election+clockReadingLifetime, nil)
	}
	catalog, why := w.Catalog()
	if kind == 0 || kind >= len(minorityProbes) || why != "" || !survivesOne(catalog) {
		return
	}
	s := w.Stream("minority")
	n := leaderToFail(w, catalog, s)
	if kind == config.MinorityWrongClock && r.scheduling != nil {
		n = cmp.Or(r.scheduling.scheduleAtLeader(catalog), n)
	}
	if n == nil {
		return
	}
	w.Fault(n.ID, world.KindNotice, "%s", minorityProbes[kind])
	r.probe(minorityProbes[kind])
	r.minority = minority{node: n, mend: r.failNode(n, kind, s)}
}

// failNode returns the function that ends the fault.
func (r *Runner) failNode(n *world.Node, kind int, s *random.Stream) (mend func()) {
	w := r.World
	strike := func(k config.Strike) func() {
		k.Node = n.ID
		return w.Nemesis.CarryOut(&k)
	}
	switch kind {
	case config.MinorityDown:
		return strike(config.Strike{Kind: config.StrikeCrash, Unsynced: []string{string(w.DrawUnsynced(s))}})
	case config.MinoritySlow:
		return strike(config.Strike{Kind: config.StrikeSlow})
	case config.MinorityFull:
		w.WatchDisks()
		return strike(config.Strike{Kind: config.StrikeFull, Free: w.Opts.Limits.FreeLow - 1})
	case config.MinorityBadLink:
		return faults.DrawPartial(w, s, n, false).Begin(w)
	case config.MinorityDamaged:
		strike(config.Strike{Kind: config.StrikeSegmentDamage, Draw: s.Uint64()})
		return func() {} // the node must repair itself
	}
	strike(config.Strike{Kind: config.StrikeJump, By: random.Pick(s, 30*time.Second, -30*time.Second, 12*time.Hour)})
	if s.IntN(2) == 0 { // after a restart, only the other nodes can tell
		n.Crash(w.DrawUnsynced(s))
		n.Start()
	}
	return func() { faults.CorrectClocks(w) }
}

// downNode returns the minority if it is down, or nil.
func (r *Runner) downNode() *world.Node {
	if r.World.Opts.Load.Minority != config.MinorityDown {
		return nil
	}
	return r.minority.node
}

// flowsBesideMinority requires that every partition takes messages and delivers them promptly.
func (r *Runner) flowsBesideMinority() (stuck string) {
	within := flowsIn
	if r.World.Opts.Load.Minority == config.MinoritySlow {
		within *= world.DiskSlowdown
	}
	l := r.startTraffic()
	defer l.stop()
	return l.flows(within)
}

// mendMinority heals the last fault, and waits until the cluster is whole.
func (r *Runner) mendMinority() (stuck string) {
	if r.minority.node == nil {
		return ""
	}
	r.World.Fault(r.minority.node.ID, world.KindNotice, "minority is healed")
	r.minority.mend()
	r.minority = minority{}
	return r.inOrder(r.awaiting(r.restless), r.awaitBackgroundJobs)
}
