package contract

import (
	"flag"
	"testing"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

var seeds = flag.Uint64("seeds", 3, "number of seeds for each contract")

func run(number int, seed uint64) *world.World {
	o := config.Calm(seed)
	o.Harm.MixedSettings = random.Rate(seed % 2 * 10_000)
	w := world.New(o, world.View{})
	runOne(w, number)
	return w
}

func TestContracts(t *testing.T) {
	for i, c := range contracts {
		t.Run(c.name, func(t *testing.T) {
			for seed := range *seeds {
				w := run(i+1, seed)
				if w.Broken != nil {
					t.Fatalf("seed %d: %v", seed, w.Broken)
				}
				if seed == 1 && run(i+1, seed).Trace.Hash() != w.Trace.Hash() {
					t.Errorf("seed %d has two traces", seed)
				}
			}
		})
	}
}
