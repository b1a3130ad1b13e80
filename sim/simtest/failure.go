package simtest

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/scenario"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// shrinkRuns limits the runs that are spent on shrinking one failure.
const shrinkRuns = 100

func saveSeed(t *testing.T, options sim.Options, result *sim.Result) {
	files := testrun.NewArtifacts(t)
	plan := sim.Plan(options, result.Strikes)
	shrinker := sim.Shrinker{Tries: shrinkRuns, Finding: result.Finding(), Best: plan, Result: sim.Run(plan, nil)}
	if shrinker.Result.Finding() == shrinker.Finding {
		shrinker.Shrink()
		options = shrinker.Best
		files.WriteText("scenario.txt", fmt.Sprintf("# Seed %d, shrunk: %s\n%s\nverdict\n----\npassed\n",
			options.Seed, shrinker.Finding, strings.Join(options.Scenario(), "\n")))
	} else {
		testrun.Printf(t, "not shrunk: replaying the seed's faults gives %q", shrinker.Result.Finding())
	}
	run, _ := viewer.Simulate(t.Name(), options)
	files.Write("run.html", func(w io.Writer) error { return viewer.Write(w, run) })
}

func saveScenario(t testing.TB, text string) {
	defer testrun.Printf(t, "replay: %s", testrun.Command(t))
	run, result, err := viewer.Replay(t.Name(), shrinkScenario(text))
	if err != nil {
		t.Errorf("cannot replay the scenario: %v", err)
		return
	}
	files := testrun.NewArtifacts(t)
	files.WriteText("scenario.txt", result.Rewritten)
	files.Write("run.html", func(w io.Writer) error { return viewer.Write(w, run) })
}

// shrinkScenario removes commands while the same guarantee is violated. It leaves a scenario
// without a violation unchanged, because only the test knows what was wrong with it.
func shrinkScenario(text string) string {
	want := violation(text)
	commands, err := scenario.CommandLines(text)
	if want == "" || err != nil {
		return text
	}
	runs := shrinkRuns
	for size := len(commands) / 2; size > 0; size /= 2 {
		for at := len(commands) - size; at > 0 && runs > 0; at, runs = at-size, runs-1 {
			fewer := slices.Concat(commands[:at], commands[at+size:])
			if candidate := strings.Join(fewer, "\n----\n\n") + "\n----\n"; violation(candidate) == want {
				commands, text = fewer, candidate
			}
		}
	}
	return text
}

// violation runs a scenario and returns its finding, or "" if it passes or is invalid.
func violation(text string) string {
	s, err := sim.RunScenario(text, nil)
	if err != nil || s.Exit == sim.Passed {
		return ""
	}
	result := sim.Result{Exit: s.Exit, Why: s.Why, Broken: s.Broken, Report: s.Report}
	return result.Finding()
}
