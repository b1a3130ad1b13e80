package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faultpoints"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Options are everything a run depends on. FromSeed draws them; a scenario or
// a shrinker sets them. The zero value of a rate or mean turns its fault off.
type Options struct {
	Seed         uint64
	Nodes        int
	Coordinators uint32
	Topics       []TopicOptions
	Timing       core.Timing
	Limits       core.Limits
	Network      NetworkOptions
	Disk         DiskOptions
	Clock        ClockOptions
	Faults       FaultOptions
	Load         LoadOptions
	Work         []WorkOptions
	Harm         HarmOptions
	Operator     OperatorOptions
	Objects      ObjectOptions
	Choices      Choices
	Journal      JournalOptions
	Tape         *Tape // decisions that take the place of draws; nil: none. A scenario has none.
	// Planned puts Strikes in place of the habits of Faults and Harm.
	Planned bool
	Strikes []Strike
	// Safety is how long clients work while faults strike; Liveness how long
	// after healing everything must have succeeded.
	Safety, Liveness time.Duration
}

// Rate is a chance in 10,000.
type Rate int

// NetworkOptions set delays and packet faults. For its fields, see [config.NetworkFields].
type NetworkOptions config.NetworkFields[Rate]

// DiskOptions set disk latencies. For its fields, see [config.DiskFields].
type DiskOptions config.DiskFields[Rate]

// FaultOptions set how often each fault occurs. For its fields, see [config.FaultFields].
type FaultOptions config.FaultFields[Rate]

// LoadOptions describe the clients. For its fields, see [config.LoadFields].
type LoadOptions config.LoadFields[Rate]

// HarmOptions set how often disks fail or lose data. For its fields, see [config.HarmFields].
type HarmOptions config.HarmFields[Rate]

// TopicOptions describe one topic. For its fields, see [config.TopicOptions].
type TopicOptions config.TopicOptions

// ClockOptions set clock skew and drift. For its fields, see [config.ClockOptions].
type ClockOptions config.ClockOptions

// WorkOptions describe a work queue. For its fields, see [config.WorkOptions].
type WorkOptions config.WorkOptions

// OperatorOptions set how often administrators act. For its fields, see [config.OperatorOptions].
type OperatorOptions config.OperatorOptions

// JournalOptions replace the simulated journal engine. For its fields, see [config.JournalOptions].
type JournalOptions config.JournalOptions

// ObjectOptions describe the object store. For its fields, see [config.ObjectOptions].
type ObjectOptions = config.ObjectOptions

// UpgradeOptions describe mixed releases. For its fields, see [config.UpgradeOptions].
type UpgradeOptions = config.UpgradeOptions

// PlacementOptions configure the reconciler. For its fields, see [config.PlacementOptions].
type PlacementOptions = config.PlacementOptions

// Choices map sites of core/choice to N: one hit in N takes the rare path.
type Choices config.Choices

func (o *Options) internal() *config.Options { return convert[*config.Options](o) }

// String prints the options, one group per line.
func (o Options) String() string { return o.internal().String() }

// Scenario returns the options as scenario commands.
func (o *Options) Scenario() []string { return o.internal().Scenario() }

// FromSeed draws the cluster size, limits, workload and fault rates from a seed.
func FromSeed(seed uint64) Options { return convert[Options](config.FromSeed(seed)) }

// MixedFromSeed draws a long run with many features and faults, as FromSeed does for one seed in 16.
func MixedFromSeed(seed uint64) Options { return convert[Options](config.MixedFromSeed(seed)) }

// FromTape draws options from a tape, which the run then follows.
func FromTape(t Tape) Options { return convert[Options](config.FromTape(random.Tape(t))) }

// Calm returns options for three nodes without clients or faults.
func Calm(seed uint64) Options { return convert[Options](config.Calm(seed)) }

// Light returns options for three nodes, four partitions and five publishes per second, without faults.
func Light(safety time.Duration) Options { return convert[Options](config.Light(safety)) }

// Plan returns the options with a list of faults in place of the fault rates.
func Plan(o Options, strikes []Strike) Options {
	return convert[Options](config.Plan(*o.internal(), convert[[]config.Strike](strikes)))
}

// PointFaults lists a crash, an error, a delay and a one-way partition, as far as they apply, for each
// operation in a result's FaultPoints. Each can be added to the run's Plan or, as text, to its scenario.
func PointFaults(points map[string]uint64) []Strike {
	return convert[[]Strike](faultpoints.All(points))
}

// Knobs returns the names of all options that a swarm scenario can set.
func Knobs() []string { return config.Knobs() }

// Strike is one fault at a given time. For its fields, see [config.Strike].
type Strike config.Strike

// String returns the fault as a scenario command.
func (k *Strike) String() string { return (*config.Strike)(k).String() }

// StrikeKinds returns the valid values of Strike.Kind.
func StrikeKinds() []string { return config.StrikeKinds() }

// Tape supplies a run's random decisions as bytes. For its fields, see [random.Tape].
type Tape random.Tape

// Lanes is the number of byte streams in a tape.
const Lanes = random.Lanes

// String returns the text that ParseTape reads.
func (t *Tape) String() string { return (*random.Tape)(t).String() }

// ParseTape reads a tape's text, or a corpus file of Go's fuzzer with the seed and the lanes.
func ParseTape(text string) (Tape, error) {
	t, err := random.ParseTape(text)
	return Tape(t), err
}
