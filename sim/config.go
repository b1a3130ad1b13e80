package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// The options of a run. Follow each link for the fields.
type (
	// Options are everything that a run depends on; see [config.Options].
	Options = config.Options
	// Rate is a chance in 10,000.
	Rate = random.Rate
	// NetworkOptions set delays and packet faults; see [config.NetworkOptions].
	NetworkOptions = config.NetworkOptions
	// DiskOptions set disk latencies; see [config.DiskOptions].
	DiskOptions = config.DiskOptions
	// FaultOptions set how often each fault occurs; see [config.FaultOptions].
	FaultOptions = config.FaultOptions
	// LoadOptions describe the clients; see [config.LoadOptions].
	LoadOptions = config.LoadOptions
	// HarmOptions set how often disks fail or lose data; see [config.HarmOptions].
	HarmOptions = config.HarmOptions
	// TopicOptions describe one topic; see [config.TopicOptions].
	TopicOptions = config.TopicOptions
	// ClockOptions set clock skew and drift; see [config.ClockOptions].
	ClockOptions = config.ClockOptions
	// WorkOptions describe a work queue; see [config.WorkOptions].
	WorkOptions = config.WorkOptions
	// OperatorOptions set how often administrators act; see [config.OperatorOptions].
	OperatorOptions = config.OperatorOptions
	// JournalOptions replace the simulated journal engine; see [config.JournalOptions].
	JournalOptions = config.JournalOptions
	// ObjectOptions describe the object store; see [config.ObjectOptions].
	ObjectOptions = config.ObjectOptions
	// UpgradeOptions describe mixed releases; see [config.UpgradeOptions].
	UpgradeOptions = config.UpgradeOptions
	// PlacementOptions configure the reconciler; see [config.PlacementOptions].
	PlacementOptions = config.PlacementOptions
	// Choices map sites of core/choice to N: one hit in N takes the rare path; see [config.Choices].
	Choices = config.Choices
	// Strike is one fault at a given time; see [config.Strike].
	Strike = config.Strike
	// Suite is a part of a seed that runs on its own, with Options.In: "faults" (the default), "model",
	// "progress", "contracts" or "all".
	Suite = config.Suite
	// Tape supplies a run's random decisions as bytes; see [random.Tape].
	Tape = random.Tape
)

// FromSeed draws the cluster size, limits, workload and fault rates from a seed.
func FromSeed(seed uint64) Options { return config.FromSeed(seed) }

// MixedFromSeed draws a long run with many features and faults, as FromSeed does for one seed in 16.
func MixedFromSeed(seed uint64) Options { return config.MixedFromSeed(seed) }

// FromTape draws options from a tape, which the run then follows.
func FromTape(t Tape) Options { return config.FromTape(t) }

// Calm returns options for three nodes without clients or faults.
func Calm(seed uint64) Options { return config.Calm(seed) }

// Light returns options for three nodes, four partitions and five publishes per second, without faults.
func Light(safety time.Duration) Options { return config.Light(safety) }

// Plan returns the options with a list of faults in place of the fault rates.
func Plan(o Options, strikes []Strike) Options { return config.Plan(o, strikes) }

// PointFaults lists a crash, an error, a delay and a one-way partition, as far as they apply, for each
// operation in a result's FaultPoints. Each can be added to the run's Plan or, as text, to its scenario.
func PointFaults(points map[string]uint64) []Strike { return faults.AllAtPoints(points) }

// Knobs returns the names of all options that a swarm scenario can set.
func Knobs() []string { return config.Knobs() }

// StrikeKinds returns the valid values of Strike.Kind.
func StrikeKinds() []string { return config.StrikeKinds() }

// Lanes is the number of byte streams in a tape.
const Lanes = random.Lanes

// ParseTape reads a tape's text, or a corpus file of Go's fuzzer with the seed and the lanes.
func ParseTape(text string) (Tape, error) { return random.ParseTape(text) }
