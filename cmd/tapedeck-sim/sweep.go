package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/sim"
)

// sweepCommand runs a range of seeds.
type sweepCommand struct {
	seedFlags
	Seeds    string        `required:"" placeholder:"FROM..TO" help:"Range of seeds to run, inclusive."`
	Workers  int           `help:"Number of parallel runs (default: number of cores)."`
	Corpus   string        `type:"path" help:"Directory in which to record failing seeds."`
	First    bool          `help:"Stop at the first seed that fails."`
	CPU      time.Duration `help:"Start no further seed after this much CPU time (default: no limit)."`
	Probes   bool          `help:"Print the hit count of each coverage probe."`
	Features bool          `help:"Print each feature's share of the sweep, and the features that it never met."`
	NoCold   bool          `help:"Exit as undecided if any coverage probe was never hit."`
	Hashes   bool          `help:"Print the trace hash of each seed as it finishes."`
}

// tally is what a sweep adds up.
type tally struct {
	seeds, events, calls, acked uint64
	virtual, underFaults        time.Duration
	failed                      map[uint64]sim.Result
	probes                      map[string]int
	features                    featureTally
	excuses                     map[string]int // seeds by excuse
}

func newTally() tally {
	return tally{failed: map[uint64]sim.Result{}, probes: map[string]int{}, features: newFeatureTally(),
		excuses: map[string]int{}}
}

// parseSeeds reads FROM..TO, or one seed.
func parseSeeds(s string) (from, to uint64, err error) {
	a, b, isRange := strings.Cut(s, "..")
	if !isRange {
		b = a
	}
	from, err1 := strconv.ParseUint(a, 10, 64)
	to, err2 := strconv.ParseUint(b, 10, 64)
	if err1 != nil || err2 != nil || to < from {
		return 0, 0, fmt.Errorf("--seeds=%s is not of the form 1..2000", s)
	}
	return from, to, nil
}

// Run implements the command.
func (c *sweepCommand) Run(out *output) error {
	from, to, err := parseSeeds(c.Seeds)
	if err != nil {
		return err
	}
	began, cpu := time.Now(), cpuTime()
	if c.Features && !c.hasFaultRun() {
		return fmt.Errorf("--features describes the fault run, which --suite %s lacks", c.Suite)
	}
	if c.CPU < 0 {
		return errors.New("--cpu must not be negative")
	}
	t := c.sweep(out, from, to)
	wall, core := time.Since(began), cpuTime()-cpu
	for _, seed := range slices.Sorted(maps.Keys(t.failed)) {
		out.worsen(t.failed[seed].Exit)
		if c.Corpus != "" {
			if err := c.keep(seed, t.failed[seed]); err != nil {
				return err
			}
		}
	}
	if c.Probes || c.NoCold {
		printProbes(out, t.probes)
	}
	if c.hasFaultRun() || c.Probes || c.NoCold { // the other suites leave most probes cold
		if cold := printCold(out, t.probes); cold > 0 && c.NoCold {
			out.worsen(sim.Undecided)
		}
		fmt.Fprint(out, t.features.report(t.events, c.Features))
	}
	for _, excuse := range slices.Sorted(maps.Keys(t.excuses)) {
		fmt.Fprintf(out, "unchecked %d of %d seeds: %s\n", t.excuses[excuse], t.seeds, excuse)
	}
	fmt.Fprintf(out, "swept     %d seeds, %d failed: %s\n", t.seeds, len(t.failed), sim.ExitName(out.exit))
	fmt.Fprintf(out, "cost      %d events, %d calls, %d messages; %.0f events per core-second, %.2f core-seconds a seed\n",
		t.events, t.calls, t.acked, float64(t.events)/core.Seconds(), core.Seconds()/float64(max(t.seeds, 1)))
	fmt.Fprintf(out, "time      %.0f virtual seconds in %.1f s: %.0f times wall time\n", t.virtual.Seconds(),
		wall.Seconds(), t.virtual.Seconds()/wall.Seconds())
	if t.underFaults > 0 {
		t.printFaultTime(out, core.Seconds())
	}
	fmt.Fprintf(out, "version   %s\n", version())
	return nil
}

// sweep runs the seeds on workers. With First no seed above a failed one is
// begun, so that the lowest failing seed is found whatever the workers' pace.
func (c *sweepCommand) sweep(out *output, from, to uint64) tally {
	t := newTally()
	workers := c.Workers
	if workers <= 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	next := from
	defer commandline.ShowProgress(out.stderr, func() string {
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprintf("%d of %d seeds, %d failed", t.seeds, to-from+1, len(t.failed))
	})()
	seen := newWatch(out.stderr)
	defer seen.end()
	take := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		if next > to || c.First && len(t.failed) > 0 || c.CPU > 0 && cpuTime() >= c.CPU && next > from {
			return 0, false
		}
		next++
		return next - 1, true
	}
	for range workers {
		wg.Go(func() {
			for seed, ok := take(); ok; seed, ok = take() {
				seen.begin(seed)
				r, hashes := c.runSeed(seed)
				seen.done(seed)
				mu.Lock()
				t.add(seed, r)
				if c.Hashes {
					printHashes(out, seed, hashes)
				}
				if r.Exit != sim.Passed {
					printVerdict(out, seed, r)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return t
}

// runSeed returns the first failure on any of a seed's engines, with the cost of all runs, and the trace hash of
// each run.
func (c *sweepCommand) runSeed(seed uint64) (r sim.Result, hashes []uint64) {
	for _, engine := range c.sweepEngines(seed) {
		before := r
		_, r = engine.run(seed, sim.View{})
		hashes = append(hashes, r.Hash)
		r.Events, r.Virtual = r.Events+before.Events, r.Virtual+before.Virtual
		r.UnderFaults += before.UnderFaults
		r.Operations, r.Acked = r.Operations+before.Operations, r.Acked+before.Acked
		for name, n := range before.Probes {
			r.Probes[name] += n
		}
		if r.Exit != sim.Passed {
			if engine.isReal() {
				r.Why += " (replay with --journal " + engine.Journal + ")"
			}
			break
		}
	}
	return r, hashes
}

// printHashes prints one line for a seed. It is a single write, so that an interrupted sweep leaves whole lines.
func printHashes(out *output, seed uint64, hashes []uint64) {
	line := fmt.Sprintf("hash      %d", seed)
	for _, hash := range hashes {
		line += fmt.Sprintf(" %016x", hash)
	}
	fmt.Fprintln(out, line)
}

// printCold says how many probes were hit and which were not.
func printCold(out *output, probes map[string]int) (cold int) {
	all := sim.Probes()
	for _, name := range all {
		if probes[name] == 0 {
			cold++
			fmt.Fprintf(out, "cold      %s\n", name)
		}
	}
	fmt.Fprintf(out, "probes    %d of %d hit\n", len(all)-cold, len(all))
	return cold
}

func (t *tally) add(seed uint64, r sim.Result) {
	t.seeds++
	t.events += r.Events
	t.calls += uint64(r.Operations)
	t.acked += uint64(r.Acked)
	t.virtual += r.Virtual
	t.underFaults += r.UnderFaults
	t.features.add(r.Features, r.Events)
	for _, excuse := range r.Excuses {
		t.excuses[excuse]++
	}
	for name, n := range r.Probes {
		t.probes[name] += n
	}
	if r.Exit != sim.Passed {
		t.failed[seed] = r
	}
}

func (t *tally) printFaultTime(out *output, coreSeconds float64) {
	fmt.Fprintf(out, "faults    %.0f simulated seconds under faults: %.1f per core-second\n", t.underFaults.Seconds(),
		t.underFaults.Seconds()/coreSeconds)
}

// keep writes a failing seed, with what it expanded to, into the corpus.
func (c *sweepCommand) keep(seed uint64, r sim.Result) error {
	if err := os.MkdirAll(c.Corpus, 0o755); err != nil {
		return err
	}
	o, _ := c.prepare(seed)
	text := fmt.Sprintf("%sverdict   %s: %s\ntrace     %016x\nversion   %s\n%s", o, sim.ExitName(r.Exit),
		r.Why, r.Hash, version(), r.Stack)
	return os.WriteFile(filepath.Join(c.Corpus, fmt.Sprintf("seed-%d.txt", seed)), []byte(text), 0o644)
}
