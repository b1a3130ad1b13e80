package workload

import (
	"flag"
	"testing"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

var seeds = flag.Uint64("seeds", 2, "number of seeds whose histories are checked at several points")

// A run that makes no progress ends early and has no final logs. The checker must not turn that into a safety
// violation.
func TestUnfinishedHistoryDoesNotFail(t *testing.T) {
	for seed := uint64(1); seed <= *seeds; seed++ {
		o := config.FromSeed(seed)
		res := Run(o, nil)
		if res.Exit != Passed {
			t.Fatalf("seed %d: %s", seed, res.Why)
		}
		ops := res.History.Ops
		for _, percent := range []int{20, 40, 60, 80} {
			end := ops[len(ops)*percent/100].Call
			report, _ := checker.CheckAll(until(*res.History, end), checker.Final{}, budgets[0])
			for _, f := range report.Failures() {
				t.Errorf("seed %d until %d: %s: %s", seed, end, f.Name, f.Detail)
			}
		}
	}
}

// until returns the history as it was at a moment.
func until(h checker.History, end checker.Moment) *checker.History {
	all := h.Ops
	h.Ops = nil
	for _, op := range all {
		if op.Call > end {
			continue
		}
		if op.Return > end {
			op.Return, op.Outcome, op.Reason = checker.Open, checker.OutcomeUnknown, ""
		}
		h.Ops = append(h.Ops, op)
	}
	return &h
}
