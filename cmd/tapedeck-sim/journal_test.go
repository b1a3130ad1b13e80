package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

const childVariable = "TAPEDECK_SIM_TEST_ENGINE_SEED"

// lastEngine returns the engine on which a default sweep runs a seed last.
func lastEngine(seed uint64) *seedFlags {
	engines := new(seedFlags).sweepEngines(seed)
	return &engines[len(engines)-1]
}

// TestMain lets the test binary run one seed in another process.
func TestMain(m *testing.M) {
	var seed uint64
	if _, err := fmt.Sscan(os.Getenv(childVariable), &seed); err == nil {
		_, r := lastEngine(seed).run(seed, sim.View{})
		removeScratch()
		fmt.Printf("%d %016x %x\n", r.Exit, r.Hash, r.Points)
		os.Exit(0)
	}
	exit := m.Run()
	removeScratch()
	os.Exit(exit)
}

// TestOneSeedInTwentyOnEachEngine, and the options say which.
func TestOneSeedInTwentyOnEachEngine(t *testing.T) {
	count := map[string]int{}
	for seed := uint64(1); seed <= 2000; seed++ {
		count[lastEngine(seed).name()]++
	}
	if count["tidwall"] != 100 || count["own"] != 100 || count["simulated"] != 1800 {
		t.Errorf("of 2,000 seeds: %v", count)
	}
	for seed, want := range map[uint64]string{7: "tidwall", 17: "own", 1: "simulated"} {
		if o, _ := lastEngine(seed).prepare(seed); !strings.Contains(o.String(), "journal   "+want+"\n") {
			t.Errorf("seed %d: %s", seed, o)
		}
	}
	if o, _ := (&seedFlags{engineFlag: engineFlag{Journal: "own"}}).prepare(7); o.Journal.Name != "own" {
		t.Errorf("told own, it takes %q", o.Journal.Name)
	}
}

// TestSeedsOnEnginesThatWriteFiles: a seed on such an engine passes, gives the
// same trace here, again here, and in another process, and leaves no folder.
func TestSeedsOnEnginesThatWriteFiles(t *testing.T) {
	for _, seed := range []uint64{7, 17, 27} {
		_, first := lastEngine(seed).run(seed, sim.View{})
		if first.Exit != sim.Passed || first.Acked == 0 {
			t.Errorf("seed %d %s: %s; %d messages", seed, sim.ExitName(first.Exit), first.Why, first.Acked)
		}
		want := fmt.Sprintf("%d %016x %x", first.Exit, first.Hash, first.Points)
		_, again := lastEngine(seed).run(seed, sim.View{})
		if got := fmt.Sprintf("%d %016x %x", again.Exit, again.Hash, again.Points); got != want {
			t.Errorf("seed %d again:\n%.100s\nat first:\n%.100s", seed, got, want)
		}
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", childVariable, seed), "GOMAXPROCS=1", "GOGC=30")
		out, err := cmd.Output()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("seed %d in another process: %v\n%.100s\nhere:\n%.100s", seed, err, got, want)
		}
	}
	// A full disk at the end of a file: the failed journal closes its file once; and
	// a crash during a write that begins a file, which leaves the one before whole.
	for _, seed := range []uint64{20097, 1107} {
		if _, r := lastEngine(seed).run(seed, sim.View{}); r.Exit != sim.Passed {
			t.Errorf("seed %d %s: %s", seed, sim.ExitName(r.Exit), r.Why)
		}
	}
	left, err := os.ReadDir(scratchFolder())
	if err != nil || len(left) > 0 {
		t.Errorf("left in the scratch folder: %v, %v", left, err)
	}
}

func TestASeedIsTheSameRunAsInTheLibrary(t *testing.T) {
	_, got := (&seedFlags{engineFlag: engineFlag{Journal: "seed"}}).run(7, sim.View{})
	if want := sim.Run(sim.FromSeed(7), nil); got.Hash != want.Hash {
		t.Errorf("the command gives trace %016x, the library %016x", got.Hash, want.Hash)
	}
}

// A failure on a real engine can be shrunk only if its scenario is the same run.
func TestAScenarioReplaysOnARealEngine(t *testing.T) {
	o, done := (&seedFlags{engineFlag: engineFlag{Journal: "tidwall"}}).prepare(7)
	run := runTo(o, done, sim.View{})
	plan := sim.Plan(o, run.Strikes)
	got, err := sim.WatchScenarioOn(o.Journal, strings.Join(plan.Scenario(), "\n")+"\nverdict\n----\n", sim.View{})
	if err = errors.Join(err, done()); err != nil || got.Hash != run.Hash {
		t.Errorf("the scenario gives trace %016x, the seed %016x; error: %v", got.Hash, run.Hash, err)
	}
}
