package main

import (
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/sim"
)

// featureTally adds up which features the seeds of a sweep used under faults.
type featureTally struct {
	seeds  map[[2]string]int // by pair, in both orders; a feature with itself counts all its seeds
	events map[string]uint64
}

func newFeatureTally() featureTally {
	return featureTally{seeds: map[[2]string]int{}, events: map[string]uint64{}}
}

func (t featureTally) add(features []string, events uint64) {
	for _, a := range features {
		t.events[a] += events
		for _, b := range features {
			t.seeds[[2]string{a, b}]++
		}
	}
}

// report says how many pairs met and, if detailed, a line for each feature.
func (t featureTally) report(allEvents uint64, detailed bool) string {
	var out strings.Builder
	all, met := sim.Features(), 0
	for _, a := range all {
		var unmet []string
		for _, b := range all {
			if a != b && t.seeds[[2]string{a, b}] == 0 {
				unmet = append(unmet, b)
			}
		}
		met += len(all) - 1 - len(unmet)
		if !detailed {
			continue
		}
		fmt.Fprintf(&out, "feature   %-16s %6d seeds %3d%% of events", a, t.seeds[[2]string{a, a}],
			100*t.events[a]/max(allEvents, 1))
		if len(unmet) > 0 {
			fmt.Fprintf(&out, "; never with %s", strings.Join(unmet, " "))
		}
		fmt.Fprintln(&out)
	}
	fmt.Fprintf(&out, "features  %d of %d pairs met under faults\n", met/2, len(all)*(len(all)-1)/2)
	return out.String()
}
