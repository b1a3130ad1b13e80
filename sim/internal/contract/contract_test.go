package contract

import (
	"flag"
	"testing"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

var seeds = flag.Uint64("seeds", 3, "number of seeds for each contract")

func run(c contract, seed uint64) *world.World {
	o := config.FromSeed(seed)
	o.Harm.MixedSettings = random.Rate(seed % 2 * 10_000)
	w := world.New(o, world.View{})
	runOne(w, c)
	return w
}

func TestContracts(t *testing.T) {
	all := []contract{modelCheck, generatedCheck, progressCheck}
	for _, c := range contracts {
		all = append(all, c.contract)
	}
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			for seed := range *seeds {
				w := run(c, seed)
				if w.Broken != nil {
					t.Errorf("seed %d: %v", seed, w.Broken)
					continue
				}
				if seed == 1 && run(c, seed).Trace.Hash() != w.Trace.Hash() {
					t.Errorf("seed %d has two traces", seed)
				}
			}
		})
	}
}

// make sweep relies on this.
func TestTwelveSeedsRunEveryContract(t *testing.T) {
	for _, c := range contracts {
		if c.every > 12 || c.turn >= c.every || config.ContractPeriod%c.every != 0 {
			t.Errorf("%q has turn %d of %d", c.name, c.turn, c.every)
		}
	}
}
