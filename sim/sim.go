package sim

import (
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/scenario"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Verdicts of a run, which are also the exit codes of tapedeck-sim.
const (
	Passed         = workload.Passed
	SafetyBroken   = workload.SafetyBroken
	LivenessBroken = workload.LivenessBroken
	Crashed        = workload.Crashed
	Undecided      = workload.Undecided
)

// ExitName returns a verdict's name.
func ExitName(exit int) string { return workload.ExitName(exit) }

// Result is what a run came to; see [workload.Result].
type Result = workload.Result

// Features returns the names of the product features that a seed can draw.
func Features() []string { return config.AllFeatures() }

// Violation is a violated invariant. For its fields, see [world.Violation].
type Violation = world.Violation

// Run simulates and checks one run. If line is not nil, it takes one line per significant event.
func Run(o Options, line func(string)) Result { return Watch(o, View{Line: line}) }

// Watch is Run with observers.
func Watch(o Options, see View) Result {
	return workload.Watch(o, see.observers())
}

// Probes returns the names of all coverage points, sorted.
func Probes() []string { return world.Probes() }

// Scenario is the outcome of replaying a file; see [scenario.Scenario].
type Scenario = scenario.Scenario

// Commands returns the names of all scenario commands, sorted.
func Commands() []string { return scenario.Commands() }

// RunScenario runs the text of a scenario file. An error means that the text is invalid.
// Unexpected output is reported in Differences.
func RunScenario(text string, line func(string)) (Scenario, error) {
	return WatchScenario(text, View{Line: line})
}

// WatchScenario is RunScenario with observers.
func WatchScenario(text string, see View) (Scenario, error) {
	return WatchScenarioOn(JournalOptions{}, text, see)
}

// WatchScenarioOn is WatchScenario on the given journal engine.
func WatchScenarioOn(journal JournalOptions, text string, see View) (Scenario, error) {
	return scenario.WatchScenario(text, see.observers(), journal)
}
