package main

import (
	"slices"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// otherSeeds is the number of further seeds with which Shrink tries to do without a fault.
const otherSeeds = 3

// shrinkFaults removes faults from a failing plan while it still fails. It calls fails at most tries times.
//
// Removing any fault also changes the goroutine schedule, so a fault can seem necessary only because of
// the schedule that it leads to. The last pass therefore tries other seeds too.
func shrinkFaults(plan appreplay.Plan, tries int, fails func(appreplay.Plan) bool) appreplay.Plan {
	all := plan.Faults
	try := func(faults []appreplay.Fault, seeds uint64) bool {
		candidate := plan
		candidate.Faults = faults
		for i := uint64(0); i < seeds && tries > 0; i++ {
			candidate.Seed, tries = plan.Seed+i, tries-1
			if fails(candidate) {
				plan = candidate
				return true
			}
		}
		return false
	}
	// A pass goes backward, because later faults do not affect what happened before them.
	pass := func(size int, seeds uint64) (removed bool) {
		for to := len(plan.Faults); to > 0; to -= size {
			removed = try(slices.Delete(slices.Clone(plan.Faults), max(to-size, 0), to), seeds) || removed
		}
		return removed
	}
	for size := len(plan.Faults); size > 1; size = (min(size, len(plan.Faults)) + 1) / 2 {
		pass(size, 1)
	}
	pass(1, 1)
	// A fault that was removed early may suffice alone.
	for i := 0; i < len(all) && len(plan.Faults) > 1; i++ {
		try(all[i:i+1], 1)
	}
	for again := true; again; {
		again = pass(1, 1+otherSeeds)
	}
	return plan
}
