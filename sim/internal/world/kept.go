package world

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// Kept is how long the messages of a topic stay at least; 0: nobody can tell. A
// majority of clocks that agree keeps log time within two skews of their time: a
// leader may be ahead by one, the one before it behind by another. Drift is a
// hundredth at most.
func (w *World) Kept(s *model.TopicSettings) checker.Moment {
	if s.RetentionBytes != 0 || w.Opts.Operator.Retention > 0 {
		return 0
	}
	return w.AtLeast(cmp.Or(s.RetentionTime, model.DefaultRetention), s.Replicas)
}

// AtLeast is how long a time of a log with so many replicas takes at least, unless
// StepLookedLikeDowntime says otherwise at the end of the run.
func (w *World) AtLeast(d time.Duration, replicas uint32) checker.Moment {
	skew := cmp.Or(w.Opts.Timing.MaxSkew, model.DefaultMaxSkew)
	if w.ClocksAgree() {
		skew = min(skew, time.Second)
	}
	if !w.clocksHold(replicas) { // steps of up to one skew go unnoticed
		skew *= 2
	}
	if w.wrongClocks() > 0 { // which of the others is the median depends on the one that is moved
		skew += w.Opts.Clock.MaxOffset
	}
	return checker.Moment(max(0, d-d/100-2*skew))
}

// ClocksAgree says that all wall clocks show about the same.
func (w *World) ClocksAgree() bool {
	return w.Opts.Clock.MaxOffset <= 100*time.Millisecond && !w.Opts.Faults.Clocks() &&
		!slices.ContainsFunc(w.Opts.Strikes, config.Strike.Clock)
}

// clocksHold says that one clock is wrong at most, and that whoever leads such a topic
// hears of two others: alone, nobody can tell.
func (w *World) clocksHold(replicas uint32) bool {
	most := w.wrongClocks()
	return most == 0 || most == 1 && w.Founded > 2 && replicas != 1
}

// wrongClocks is how many nodes' clocks may be moved or stopped.
func (w *World) wrongClocks() int {
	jumping, together := map[model.NodeID]bool{}, w.Opts.Faults.ClockStep > 0
	for i := range w.Opts.Strikes {
		if k := &w.Opts.Strikes[i]; k.Clock() {
			jumping[k.Node] = true
			together = together || k.Kind == config.StrikeClockStep
		}
	}
	most := max(len(jumping), w.Opts.Faults.Jumpers)
	if together || w.Opts.Faults.Clocks() && w.Opts.Faults.Jumpers == 0 {
		most = w.Founded
	}
	return most
}

// GuaranteedDelay returns the part of a nack's delay that must hold under any fault of this
// run. A new leader resumes a delay by its wall clock, and only from cluster version 2 on.
func (w *World) GuaranteedDelay(delay time.Duration) checker.Moment {
	if !w.ClocksAgree() || cmp.Or(w.Opts.Operator.Upgrade.From, compat.Latest()) < compat.V2 {
		return 0
	}
	drift := (w.Loop.Now + delay) / million * time.Duration(w.Opts.Clock.MaxDrift)
	return checker.Moment(max(0, delay*9/10-2*(w.Opts.Clock.MaxOffset+drift)))
}
