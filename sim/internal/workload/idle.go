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
	for _, n := range w.Nodes {
		leftover := n.LeftoverWork()
		stuck = cmp.Or(stuck, r.Eventually(w.Opts.Liveness, func() string {
			if work := leftover(); work != "" {
				return work + compactionProgress(n)
			}
			return ""
		}))
		if stuck == "" {
			r.require("each segment begins a file", n.SegmentWithoutFile)
		}
	}
	if s := w.Stream("verification"); stuck == "" {
		faults.CheckVerification(random.Pick(s, w.Nodes...), s, r.Final.Logs)
	}
	return stuck
}
