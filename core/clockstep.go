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

// AcceptClockStepAfter is how long a wall clock must run evenly after a step.
const AcceptClockStepAfter = 5 * time.Minute

// ClockEvent is a change of a Watch's state.
type ClockEvent int

// Events.
const (
	ClockstepNone      ClockEvent = iota
	ClockstepStepped              // a step is pending
	ClockstepCorrected            // the pending step was undone
	ClockstepAccepted             // the pending step has lasted
)

// ClockStepWatch follows one node's clocks. Its offsets are wall minus monotonic time.
type ClockStepWatch struct {
	started  bool
	accepted time.Duration
	latest   time.Duration // equal to accepted unless a step is pending
	acceptAt model.Mono
	forward  model.Wall
}

// Observe takes a reading. Changes of the offset count once their sum exceeds the tolerance.
func (w *ClockStepWatch) Observe(now model.Instant, tolerance time.Duration) ClockEvent {
	offset := time.Duration(now.Wall) - time.Duration(now.Mono)
	switch {
	case !w.started:
		w.started, w.accepted, w.latest = true, offset, offset
	case (offset - w.accepted).Abs() <= tolerance:
		if w.Pending() != 0 {
			w.latest = w.accepted
			return ClockstepCorrected
		}
	case w.Pending() == 0 || (offset-w.latest).Abs() > tolerance:
		w.latest, w.acceptAt = offset, now.Mono.Add(AcceptClockStepAfter)
		return ClockstepStepped
	case now.Mono >= w.acceptAt:
		if step := offset - w.accepted; step > 0 {
			w.forward = now.Wall
		} else if w.forward > now.Wall {
			w.forward += model.Wall(step)
		}
		w.accepted, w.latest = offset, offset
		return ClockstepAccepted
	}
	return ClockstepNone
}

// Confirm lets the next reading accept the pending step, because other clocks agree with it.
func (w *ClockStepWatch) Confirm() { w.acceptAt = 0 }

// Pending returns the size of the step that is not accepted yet, or 0.
func (w *ClockStepWatch) Pending() time.Duration { return w.latest - w.accepted }

// Steady returns the wall time without the pending step.
func (w *ClockStepWatch) Steady(now model.Instant) model.Wall {
	if w.Pending() != 0 {
		return model.Wall(now.Mono) + model.Wall(w.accepted)
	}
	return now.Wall
}

// LastForward returns the wall time at which the last forward step was accepted, or 0.
func (w *ClockStepWatch) LastForward() model.Wall { return w.forward }
