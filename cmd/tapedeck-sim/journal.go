package main

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/internal/testkit/scratch"
	"github.com/tapedeck/tapedeck/sim"
)

// engineEvery is the number of seeds of which a sweep repeats one on each real engine.
const engineEvery = 20

// simulated names the simulator's own engine.
const simulated = "simulated"

// engineFlag chooses the journal engine of the nodes.
type engineFlag struct {
	Journal string `help:"${journal_help}" enum:"seed,simulated,own,tidwall" default:"seed"`
}

// isReal reports whether the flag names an engine that writes files.
func (c *engineFlag) isReal() bool { return c.Journal == journal.Own || c.Journal == journal.Tidwall }

func (c *engineFlag) name() string {
	if c.isReal() {
		return c.Journal
	}
	return simulated
}

// seedFlags choose how a seed becomes a run.
type seedFlags struct {
	engineFlag
	Mixed bool      `help:"Draw a long run with many features for any seed, not only for one in 16."`
	Suite sim.Suite `help:"${suite_help}" enum:"faults,model,progress,contracts,all" default:"faults"`
	// NoContracts is the former spelling of --suite faults.
	NoContracts bool `hidden:""`
}

const (
	faultSuite sim.Suite = "faults"
	allSuites  sim.Suite = "all"
)

var singleSuites = []sim.Suite{faultSuite, "model", "progress", "contracts"}

func (c *seedFlags) suite() sim.Suite { return cmp.Or(c.Suite, faultSuite) }

func (c *seedFlags) hasFaultRun() bool { return c.suite() == faultSuite || c.suite() == allSuites }

// Validate is called by the parser.
func (c *seedFlags) Validate() error {
	if c.NoContracts && c.suite() != faultSuite {
		return fmt.Errorf("--no-contracts means --suite faults, and cannot be combined with --suite %s", c.Suite)
	}
	if c.isReal() && !c.hasFaultRun() {
		return fmt.Errorf("--suite %s runs only on the simulated journal", c.Suite)
	}
	return nil
}

// sweepEngines returns the engines on which a sweep runs a seed.
func (c *seedFlags) sweepEngines(seed uint64) []seedFlags {
	switch {
	case c.isReal() || c.Journal == simulated || !c.hasFaultRun():
	case seed%engineEvery == 7:
		return []seedFlags{*c, {engineFlag: engineFlag{journal.Tidwall}, Mixed: c.Mixed}}
	case seed%engineEvery == 17:
		return []seedFlags{*c, {engineFlag: engineFlag{journal.Own}, Mixed: c.Mixed}}
	}
	return []seedFlags{*c}
}

// prepare draws a seed's options, with its journal engine. done removes the
// engine's scratch folders; call it after the run.
func (c *seedFlags) prepare(seed uint64) (o sim.Options, done func() error) {
	o = c.draw(seed)
	return o, c.engage(&o)
}

func (c *seedFlags) draw(seed uint64) sim.Options {
	o := sim.FromSeed(seed)
	if c.Mixed {
		o = sim.MixedFromSeed(seed)
	}
	return o.In(c.suite())
}

// engage hands a run its journal engine.
func (c *engineFlag) engage(o *sim.Options) (done func() error) {
	name := c.name()
	if name == simulated {
		return func() error { return nil }
	}
	f := scratch.New(name)
	f.Parent = scratchFolder()
	o.Journal = sim.JournalOptions{Name: name, New: f.Engine}
	return f.Close
}

// run runs one seed on its journal engine.
func (c *seedFlags) run(seed uint64, see sim.View) (o sim.Options, r sim.Result) {
	o, done := c.prepare(seed)
	return o, runTo(o, done, see)
}

// runTo runs options whose engine is done with afterwards.
func runTo(o sim.Options, done func() error, see sim.View) (r sim.Result) {
	r = sim.Watch(o, see)
	if err := done(); err != nil && r.Exit == sim.Passed {
		r.Exit, r.Why = sim.Crashed, "cannot remove the journal's temporary directory: "+err.Error()
	}
	return r
}

// scratchFolder holds the scratch folders of all runs of this process. It is
// removed by removeScratch, and when the process is told to end.
var scratchFolder = sync.OnceValue(func() string {
	folder, err := os.MkdirTemp(scratch.Parent(), "tapedeck-sim-")
	if err != nil {
		return scratch.Parent() // each run removes its own
	}
	scratchMade = folder
	told := make(chan os.Signal, 1)
	signal.Notify(told, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-told
		_ = os.RemoveAll(folder)
		os.Exit(interruptedExit)
	}()
	return folder
})

// scratchMade is what scratchFolder made, for removeScratch after all runs.
var scratchMade string

func removeScratch() {
	if scratchMade != "" {
		_ = os.RemoveAll(scratchMade)
	}
}
