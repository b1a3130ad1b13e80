package workload

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// A node that holds an old reading of the first clock would see two wrong clocks, which outvote its own.
func TestASecondClockGoesWrongOnlyAfterReadingsOfTheFirstHaveExpired(t *testing.T) {
	o := config.Light(2 * time.Second)
	o.Faults.Jump = 300 * time.Millisecond
	o.Faults.MaxJump = time.Second
	o.Faults.Jumpers = 1
	o.Load.Brief = 1
	o.Load.Minority = config.MinorityWrongClock

	var corrected, wrongAgain time.Duration
	res := Run(o, func(line string) {
		at, _ := time.ParseDuration(strings.Fields(line)[0] + "s")
		switch {
		case strings.Contains(line, "wall clock corrected") && wrongAgain == 0:
			corrected = at
		case strings.Contains(line, minorityProbes[config.MinorityWrongClock]):
			wrongAgain = at
		}
	})
	if res.Exit != Passed {
		t.Fatal(res.Why)
	}
	if corrected == 0 || wrongAgain-corrected < o.Timing.Election+5*time.Second {
		t.Errorf("the first clock was corrected at %v, and the second went wrong at %v", corrected, wrongAgain)
	}
}
