package config

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// drawLargeCluster grows a quarter of the five-node clusters beyond the number of metadata voters.
func drawLargeCluster(s *random.Stream, o *Options) {
	if o.Nodes == 5 && s.IntN(4) == 0 {
		o.Nodes = random.Pick(s, 6, 7)
	}
}

func drawVariations(s *random.Stream, o *Options) {
	o.Harm.MixedSettings = random.Pick[random.Rate](s, 0, 0, 5000)
	o.Faults.DiskCrash = random.Pick(s, 0, 0, s.Near(time.Second/2, 8*time.Second))
	if o.Operator.Topic > 0 {
		o.Operator.Names = s.Near(time.Second, 8*time.Second)
	}
}

// drawClockSteps lets several clocks step together in a sixth of the seeds.
func drawClockSteps(s *random.Stream, o *Options) {
	every, lasts := s.Between(5*time.Second, 20*time.Second), s.Between(time.Second, 20*time.Second)
	if s.IntN(6) == 0 {
		o.Faults.ClockStep, o.Faults.StepFor = every, lasts
	}
}
