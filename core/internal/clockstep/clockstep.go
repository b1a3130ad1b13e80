// Package clockstep detects steps of a node's wall clock against its monotonic clock.
//
// A step is pending at first. If it is corrected during that time, it leaves no trace. Otherwise it
// is accepted, since the clock may have been wrong before. The caller passes every reading of the
// clocks to Observe.
package clockstep

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// AcceptAfter is how long a wall clock must run evenly after a step.
const AcceptAfter = 5 * time.Minute

// Event is a change of a Watch's state.
type Event int

// Events.
const (
	None      Event = iota
	Stepped         // a step is pending
	Corrected       // the pending step was undone
	Accepted        // the pending step has lasted
)

// Watch follows one node's clocks. Its offsets are wall minus monotonic time.
type Watch struct {
	started  bool
	accepted time.Duration
	latest   time.Duration // equal to accepted unless a step is pending
	acceptAt model.Mono
	forward  model.Wall
}

// Observe takes a reading. Changes of the offset count once their sum exceeds the tolerance.
func (w *Watch) Observe(now model.Instant, tolerance time.Duration) Event {
	offset := time.Duration(now.Wall) - time.Duration(now.Mono)
	switch {
	case !w.started:
		w.started, w.accepted, w.latest = true, offset, offset
	case (offset - w.accepted).Abs() <= tolerance:
		if w.Pending() != 0 {
			w.latest = w.accepted
			return Corrected
		}
	case w.Pending() == 0 || (offset-w.latest).Abs() > tolerance:
		w.latest, w.acceptAt = offset, now.Mono.Add(AcceptAfter)
		return Stepped
	case now.Mono >= w.acceptAt:
		if step := offset - w.accepted; step > 0 {
			w.forward = now.Wall
		} else if w.forward > now.Wall {
			w.forward += model.Wall(step)
		}
		w.accepted, w.latest = offset, offset
		return Accepted
	}
	return None
}

// Confirm lets the next reading accept the pending step, because other clocks agree with it.
func (w *Watch) Confirm() { w.acceptAt = 0 }

// Pending returns the size of the step that is not accepted yet, or 0.
func (w *Watch) Pending() time.Duration { return w.latest - w.accepted }

// Steady returns the wall time without the pending step.
func (w *Watch) Steady(now model.Instant) model.Wall {
	if w.Pending() != 0 {
		return model.Wall(now.Mono) + model.Wall(w.accepted)
	}
	return now.Wall
}

// LastForward returns the wall time at which the last forward step was accepted, or 0.
func (w *Watch) LastForward() model.Wall { return w.forward }
