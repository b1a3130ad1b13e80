package faults

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// faultMix lists the faults that a point can get. Repetition makes one more likely.
var faultMix = []string{
	config.StrikeCrash, config.StrikeCrash, config.StrikeCrash, config.StrikePowerCut, config.StrikeRestart,
	config.StrikeError, config.StrikeError, config.StrikeError,
	config.StrikeDelay, config.StrikeDelay, config.StrikeDelay, config.StrikeHold, config.StrikeHold, config.StrikePause,
	config.StrikeOneWay, config.StrikeOneWay, config.StrikeIsolate, config.StrikeIsolate,
	config.StrikeFull, config.StrikeWipe, config.StrikeDowngrade,
}

// applies reports whether a fault can have an effect at an operation of the class.
func applies(o *config.Options, fault, class string) bool {
	switch fault {
	case config.StrikeHold, config.StrikeOneWay, config.StrikeIsolate:
		return o.Nodes > 1
	case config.StrikeWipe: // World.MayHarm must know which topics are going to be created
		return o.Nodes > 1 && len(o.Topics) > 0
	case config.StrikeDowngrade:
		return o.Operator.Upgrade.Install > 0
	}
	return FitsPoint(fault, class)
}

// FitsPoint reports whether a fault may be planned for an operation of the class.
func FitsPoint(fault, class string) bool {
	instant := class == world.ClassRequest || class == world.ClassLog || class == world.ClassStep
	switch fault {
	case config.StrikeError:
		return !instant && class != world.ClassCompute
	case config.StrikeDelay:
		return !instant && class != world.ClassRecovery
	}
	return true
}

// AllAtPoints lists a crash, an error, a delay and a one-way partition, as far as they apply, for each of
// the counted operations. Each kind's first operation comes before any kind's second one.
func AllAtPoints(counts map[string]uint64) (all []config.Strike) {
	names := slices.Sorted(maps.Keys(counts))
	for nth := uint64(1); len(names) > 0; nth++ {
		for _, name := range names {
			class, _, _ := strings.Cut(name, "/")
			delay := config.StrikeDelay
			if !FitsPoint(delay, class) {
				delay = config.StrikeHold
			}
			for _, fault := range []string{config.StrikeCrash, config.StrikeError, delay, config.StrikeOneWay} {
				if FitsPoint(fault, class) {
					all = append(all, at(fault, name, nth))
				}
			}
		}
		names = slices.DeleteFunc(names, func(name string) bool { return counts[name] <= nth })
	}
	return all
}

func at(fault, name string, nth uint64) config.Strike {
	f := config.Strike{Kind: fault, On: name, Nth: nth, For: 3 * time.Second}
	switch fault {
	case config.StrikeCrash:
		f.For, f.Unsynced = time.Second, []string{string(config.TearUnsynced)}
	case config.StrikeError:
		f.For, f.Draw = 0, nth
	}
	return f
}
