package sim_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

var (
	oneSeed = flag.Uint64("seed", 0, "replay this seed, with its trace, instead of the share")
	share   = flag.Uint64("seeds", 1, "run seeds 1 to this; make sweep runs many")
)

// replay runs a seed and reports what it came to.
func replay(t *testing.T, o sim.Options, line func(string)) sim.Result {
	t.Helper()
	r := sim.Run(o, line)
	if r.Exit != sim.Passed {
		t.Errorf("seed %d %s: %s\n%s%s\ntapedeck-sim run --seed %d replays it",
			o.Seed, sim.ExitName(r.Exit), r.Why, r.Report, r.Stack, o.Seed)
	}
	return r
}

func TestSeeds(t *testing.T) {
	if *oneSeed != 0 {
		t.Logf("options\n%s", sim.FromSeed(*oneSeed))
		r := replay(t, sim.FromSeed(*oneSeed), func(s string) { t.Log(s) })
		t.Logf("trace %016x, %d events", r.Hash, r.Events)
		return
	}
	acked := 0
	for seed := uint64(1); seed <= *share; seed++ {
		acked += replay(t, sim.FromSeed(seed), nil).Acked
	}
	if acked == 0 {
		t.Error("no message was acknowledged in any seed: nothing was tested")
	}
}

const childVariable = "TAPEDECK_SIM_TEST_SEED"

// TestMain lets the test binary run one seed in another process.
func TestMain(m *testing.M) {
	var seed uint64
	if _, err := fmt.Sscan(os.Getenv(childVariable), &seed); err == nil {
		r := sim.Run(sim.FromSeed(seed), nil)
		fmt.Printf("%016x %d %x\n", r.Hash, r.Exit, r.Points)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// elsewhere runs a seed in another process, with other settings of the runtime.
func elsewhere(t *testing.T, seed uint64, env ...string) string {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), env...)
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", childVariable, seed))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("seed %d in another process: %v", seed, err)
	}
	return strings.TrimSpace(string(out))
}

// TestDeterminism: a seed gives the same trace in this process, again in this
// process, and in others with other settings.
func TestDeterminism(t *testing.T) {
	var hashes []uint64
	for i, env := range [][]string{{"GOMAXPROCS=1", "GOGC=20"}, {"GOMAXPROCS=7", "GOGC=off"}} {
		seed := uint64(i + 1)
		first, second := sim.Run(sim.FromSeed(seed), nil), sim.Run(sim.FromSeed(seed), nil)
		if first.Hash != second.Hash {
			t.Fatalf("seed %d twice: the runs part within the 1,024 events after event %d", seed,
				1024*parting(first.Points, second.Points))
		}
		want := fmt.Sprintf("%016x %d %x", first.Hash, first.Exit, first.Points)
		if got := elsewhere(t, seed, env...); got != want {
			t.Errorf("seed %d with %v differs:\n%.200s\nhere:\n%.200s", seed, env, got, want)
		}
		hashes = append(hashes, first.Hash)
	}
	if hashes[0] == hashes[1] {
		t.Error("seeds 1 and 2 have one hash: it hashes nothing")
	}
}

// parting is the number of points two runs have in common.
func parting(a, b []uint64) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}
