package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func TestSweepPrintsTheHashOfEachSeed(t *testing.T) {
	c := sweepCommand{Hashes: true, Workers: 1}
	var got, want strings.Builder
	c.sweep(&output{Writer: &got, stderr: io.Discard}, 1, 2)
	for seed := uint64(1); seed <= 2; seed++ {
		fmt.Fprintf(&want, "hash      %d %016x\n", seed, sim.Run(c.draw(seed), nil).Hash)
	}
	if got.String() != want.String() {
		t.Errorf("got:\n%swant:\n%s", &got, &want)
	}
}

func TestAllSuitesRunWhatEachRunsAlone(t *testing.T) {
	run := func(suite sim.Suite) sim.Result {
		_, r := (&seedFlags{Suite: suite}).run(2, sim.View{})
		if r.Exit != sim.Passed || r.Events == 0 {
			t.Errorf("suite %s has %d events, and %s: %s", suite, r.Events, sim.ExitName(r.Exit), r.Why)
		}
		return r
	}
	var sum uint64
	for _, suite := range singleSuites {
		r := run(suite)
		sum += r.Events
		if hasFaults := r.UnderFaults > 0; hasFaults != (suite == faultSuite) {
			t.Errorf("suite %s spends %v under faults", suite, r.UnderFaults)
		}
	}
	if all := run(allSuites); all.Events != sum {
		t.Errorf("all suites have %d events together, and %d one by one", all.Events, sum)
	}
}

func TestFlagsThatASuiteWouldIgnoreAreRefused(t *testing.T) {
	for flags, isValid := range map[string]bool{
		"sweep --seeds=1 --no-contracts":              true,
		"sweep --seeds=1 --no-contracts --suite=all":  false,
		"sweep --seeds=1 --journal=own --suite=all":   true,
		"sweep --seeds=1 --journal=own --suite=model": false,
		"run --seed=1 --journal=own --suite=model":    false,
		"run --seed=1 --events=1s..2s --suite=model":  false,
		"run --seed=1 --trace --suite=model":          true,
	} {
		_, err := newParser(new(cli)).Parse(strings.Fields(flags))
		if (err == nil) != isValid {
			t.Errorf("%s: got error %v", flags, err)
		}
	}
}
