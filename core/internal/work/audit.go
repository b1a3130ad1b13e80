package work

import "github.com/tapedeck/tapedeck/core/internal/audit"

// Audit checks the queue's counters and the package's invariants.
func (q *Queue) Audit(a *audit.Report) {
	var running, waiting, held, turns, large, bytes int
	for _, f := range q.flows { // order: see audit.Report
		a.Require("idle flows are forgotten", f.running+len(f.waiting) > 0)
		a.Equal("input bytes of a flow", f.held, audit.Sum(f.waiting, func(j *Job) int { return j.Held }))
		a.AtMost("workers of a flow", f.running, max(1, q.workers-1))
		running, waiting, held = running+f.running, waiting+len(f.waiting), held+f.held
		turns += audit.Count(len(f.waiting) > 0)
	}
	for _, j := range q.running { // order: see audit.Report
		if j.Bytes > largeBytes {
			large, bytes = large+1, bytes+j.Bytes
		}
	}
	a.Equal("running jobs", running, len(q.running))
	a.Equal("waiting jobs", q.waiting, waiting)
	a.Equal("input bytes of jobs", q.held, held)
	a.Equal("waiting flows", len(q.turns), turns)
	a.Equal("bytes of large jobs", q.runningBytes, bytes)
	a.AtMost("running jobs", running, q.workers)
	if large > 1 {
		a.AtMost("bytes of large jobs", bytes, maxRunningBytes)
	}
	a.Pending("compute jobs", len(q.flows))
}
