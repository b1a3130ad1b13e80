package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file detects steps of a node's wall clock against its monotonic clock.
//
// A step is pending at first. If it is corrected during that time, it leaves no trace. Otherwise it
// is accepted, since the clock may have been wrong before. The caller passes every reading of the
// clocks to Observe.

// acceptClockStepAfter is how long a wall clock must run evenly after a step.
const acceptClockStepAfter = 5 * time.Minute

// clockEvent is a change of a Watch's state.
type clockEvent int

// Events.
const (
	clockstepNone      clockEvent = iota
	clockstepStepped              // a step is pending
	clockstepCorrected            // the pending step was undone
	clockstepAccepted             // the pending step has lasted
)

// clockStepWatch follows one node's clocks. Its offsets are wall minus monotonic time.
type clockStepWatch struct {
	started  bool
	accepted time.Duration
	latest   time.Duration // equal to accepted unless a step is pending
	acceptAt model.Mono
	forward  model.Wall
}

// Observe takes a reading. Changes of the offset count once their sum exceeds the tolerance.
func (w *clockStepWatch) Observe(now model.Instant, tolerance time.Duration) clockEvent {
	offset := time.Duration(now.Wall) - time.Duration(now.Mono)
	switch {
	case !w.started:
		w.started, w.accepted, w.latest = true, offset, offset
	case (offset - w.accepted).Abs() <= tolerance:
		if w.Pending() != 0 {
			w.latest = w.accepted
			return clockstepCorrected
		}
	case w.Pending() == 0 || (offset-w.latest).Abs() > tolerance:
		w.latest, w.acceptAt = offset, now.Mono.Add(acceptClockStepAfter)
		return clockstepStepped
	case now.Mono >= w.acceptAt:
		if step := offset - w.accepted; step > 0 {
			w.forward = now.Wall
		} else if w.forward > now.Wall {
			w.forward += model.Wall(step)
		}
		w.accepted, w.latest = offset, offset
		return clockstepAccepted
	}
	return clockstepNone
}

// Confirm lets the next reading accept the pending step, because other clocks agree with it.
func (w *clockStepWatch) Confirm() { w.acceptAt = 0 }

// Pending returns the size of the step that is not accepted yet, or 0.
func (w *clockStepWatch) Pending() time.Duration { return w.latest - w.accepted }

// steady returns the wall time without the pending step.
func (w *clockStepWatch) steady(now model.Instant) model.Wall {
	if w.Pending() != 0 {
		return model.Wall(now.Mono) + model.Wall(w.accepted)
	}
	return now.Wall
}

// lastForward returns the wall time at which the last forward step was accepted, or 0.
func (w *clockStepWatch) lastForward() model.Wall { return w.forward }
