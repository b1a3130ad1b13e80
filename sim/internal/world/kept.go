package world

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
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
// stepLookedLikeDowntime says otherwise at the end of the run.
func (w *World) AtLeast(d time.Duration, replicas uint32) checker.Moment {
	skew := cmp.Or(w.Opts.Timing.MaxSkew, model.DefaultMaxSkew)
	if w.Opts.Clock.MaxOffset <= 100*time.Millisecond && w.Opts.WrongClocks() == 0 {
		skew = min(skew, time.Second)
	}
	if !w.clocksHold(replicas) { // steps of up to one skew go unnoticed
		skew *= 2
	}
	if w.Opts.WrongClocks() > 0 { // which of the others is the median depends on the one that is moved
		skew += w.Opts.Clock.MaxOffset
	}
	return checker.Moment(max(0, d-d/100-2*skew))
}

// MayHaveAgedEarly reports whether a topic of the options may have taken a step of the clocks for time that has passed.
func (w *World) MayHaveAgedEarly(topic string) bool {
	for _, t := range w.Opts.Topics {
		if t.Name == topic {
			return w.stepLookedLikeDowntime(t.Replicas)
		}
	}
	return false
}

// LacksGoodClocks reports whether the run is beyond what the manual supports. Then nothing that waits for a time has a
// deadline.
func (w *World) LacksGoodClocks() bool { return w.Excused(unsupportedClocks, w.UnsupportedClocks) }

// HadWrongClock reports whether any clock may have been off by more than the nodes tolerate.
func (w *World) HadWrongClock() bool { return w.UnsupportedClocks || w.Opts.WrongClocks() > 0 }

// MayPauseDeletion reports whether a group need not delete anything by its age now.
func (w *World) MayPauseDeletion(g model.GroupID) bool {
	leader := w.LeaderOf(g)
	return w.LacksGoodClocks() || w.Excused(deletionByAgePauses, leader != nil && leader.Clock.Jumped() != 0)
}

// clocksHold says that one clock is wrong at most, and that whoever leads such a topic
// hears of two others: alone, nobody can tell.
func (w *World) clocksHold(replicas uint32) bool {
	most := w.Opts.WrongClocks()
	return most == 0 || most == 1 && w.Founded > 2 && replicas != 1
}

// guaranteedDelay returns the part of a nack's delay that must hold under any fault of this
// run. A new leader resumes a delay by its wall clock.
func (w *World) guaranteedDelay(delay time.Duration) checker.Moment {
	if delay <= 0 || w.Excused(delayShifts, w.Opts.WrongClocks() > 0) {
		return 0
	}
	drift := (w.Loop.Now + delay) / million * time.Duration(w.Opts.Clock.MaxDrift)
	return checker.Moment(max(0, delay*9/10-2*(w.Opts.Clock.MaxOffset+drift)))
}
