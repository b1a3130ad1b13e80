package workload

import (
	"cmp"

	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// checkIdle checks a converged cluster whose clients have stopped.
func (r *Runner) checkIdle() (stuck string) {
	w := r.World
	random.Pick(w.Stream("directory check"), w.Nodes...).CheckDirectory(r.Final.Logs)
	var leftovers []func() string
	for _, n := range w.Nodes {
		leftovers = append(leftovers, n.LeftoverWork())
	}
	stuck = r.Eventually(w.Opts.Liveness, func() (first string) {
		for i, leftover := range leftovers { // each must be polled, so that it sees every pause of the work
			if work := leftover(); work != "" {
				first = cmp.Or(first, work+compactionProgress(w.Nodes[i]))
			}
		}
		return first
	})
	for _, n := range w.Nodes {
		if stuck == "" {
			r.require("each segment begins a file", n.SegmentWithoutFile)
		}
	}
	if s := w.Stream("verification"); stuck == "" {
		faults.CheckVerification(random.Pick(s, w.Nodes...), s, r.Final.Logs)
	}
	return stuck
}
