package sim

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/compat"
)

// longNackDelay outlasts an election, so that delays span changes of the coordinator's leader.
const longNackDelay = 5 * time.Second

// guaranteedDelay returns the part of a nack's delay that must hold under any fault of this
// run. A new leader resumes a delay by its wall clock, and only from cluster version 2 on.
func (w *World) guaranteedDelay(delay time.Duration) checker.Moment {
	if !w.clocksAgree() || cmp.Or(w.opts.Operator.Upgrade.From, compat.Latest()) < compat.V2 {
		return 0
	}
	drift := (w.loop.now + delay) / million * time.Duration(w.opts.Clock.MaxDrift)
	return checker.Moment(max(0, delay*9/10-2*(w.opts.Clock.MaxOffset+drift)))
}
