package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/scenario"
	"github.com/tapedeck/tapedeck/sim/internal/shrink"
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

// Result is what a run came to.
type Result struct {
	Exit       int
	Why        string     // the first thing found, one line; empty if passed
	Broken     *Violation // the invariant, if one broke
	Report     checker.Report
	Hash       uint64        // of the trace
	Points     []uint64      // the running hash after each 1,024 events
	Events     uint64        // taken off the heap
	Virtual    time.Duration // simulated
	Operations int           // client calls
	Acked      int           // messages acknowledged to sessions
	Probes     map[string]int
	Strikes    []Strike // that befell the run
	Stack      string   // of a panic
	History    *checker.History
	Final      checker.Final
	Linear     checker.LinearReport
	Faults     []checker.Annotation // what broke, for a picture of the history
	// FaultPoints counts the nodes' operations in the safety phase, by kind.
	FaultPoints map[string]uint64
	// Features are those of [Features] that the run used while faults struck.
	Features []string
	// Excuses says which checks were off, and why.
	Excuses []string
}

// Features returns the names of the product features that a seed can draw.
func Features() []string { return config.AllFeatures() }

// Finding returns the verdict and the violated guarantee, without details that vary between runs.
func (r *Result) Finding() string { return convert[*workload.Result](r).Finding() }

// Violation is a violated invariant. For its fields, see [world.Violation].
type Violation world.Violation

// String describes the violation in one line.
func (v *Violation) String() string { return (*world.Violation)(v).String() }

// Run simulates and checks one run. If line is not nil, it takes one line per significant event.
func Run(o Options, line func(string)) Result { return Watch(o, View{Line: line}) }

// Watch is Run with observers.
func Watch(o Options, see View) Result {
	view, finish := see.start()
	defer finish()
	return convert[Result](workload.Watch(*o.internal(), view))
}

// Probes returns the names of all coverage points, sorted.
func Probes() []string { return world.Probes() }

// Scenario is the outcome of replaying a file.
type Scenario struct {
	// Rewritten is the file with the output that was seen.
	Rewritten string
	// Differences, one per block whose output differed; empty: as expected.
	Differences []string
	// Exit is the class of what the last check found.
	Exit int
	Hash uint64
	// Why and Report are what the verdict of a swarm, or the last check, came to.
	Why    string
	Report checker.Report
	// Broken is the invariant, if one broke.
	Broken *Violation
	// History is what Report's calls are numbers in.
	History *checker.History
	// FaultPoints counts operations by kind: the last cluster's until its first check, or those of a
	// swarm's safety phase.
	FaultPoints map[string]uint64
}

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
	view, finish := see.start()
	defer finish()
	result, err := scenario.WatchScenario(text, view, config.JournalOptions(journal))
	return convert[Scenario](result), err
}

// Size measures a run for shrinking. For its fields, see [shrink.Size].
type Size shrink.Size

// String describes the size in one line.
func (s Size) String() string { return shrink.Size(s).String() }

// SizeOf measures a run of options returned by Plan.
func SizeOf(o Options, r *Result) Size {
	return Size(shrink.SizeOf(*o.internal(), convert[*workload.Result](r)))
}

// Shrinker makes a failing run smaller, as long as it comes to the same finding.
// It tries changes in a fixed order and takes each that holds, so equal runs
// shrink equally; Tries bounds the runs.
type Shrinker struct {
	Tries   int
	Finding string
	Best    Options
	Result  Result
	// Note takes a line per change that held; nil: none.
	Note func(line string)
}

// Shrink replaces Best and Result with the smallest run that it finds.
func (s *Shrinker) Shrink() {
	inner := convert[*shrink.Shrinker](s)
	inner.Note = func(line string) {
		s.Tries, s.Best, s.Result = inner.Tries, convert[Options](inner.Best), convert[Result](inner.Result)
		if s.Note != nil {
			s.Note(line)
		}
		inner.Tries = s.Tries // Note may end the search
	}
	inner.Shrink()
	s.Tries = inner.Tries
}

// World is a simulated cluster.
//
// Deprecated: No function takes or returns a World.
type World struct{}

// Trace is a running hash of events.
//
// Deprecated: No function takes or returns a Trace. Use Result.Hash and Result.Points.
type Trace world.Trace

// Hash returns the hash of all events so far.
func (t *Trace) Hash() uint64 { return (*world.Trace)(t).Hash() }

// Points returns the hash after every 1,024 events.
func (t *Trace) Points() []uint64 { return (*world.Trace)(t).Points() }
