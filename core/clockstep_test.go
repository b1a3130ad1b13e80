package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestSteps(t *testing.T) {
	const far = 200 * time.Hour
	var w ClockStepWatch
	now := model.Instant{Mono: 1, Wall: model.Wall(1000 * time.Hour)}
	for i, c := range []struct {
		pass, step time.Duration
		confirm    bool
		want       ClockEvent
		pending    time.Duration
		forward    bool // LastForward is now
	}{
		{},
		{pass: time.Hour, step: 3 * time.Second},
		{step: 3 * time.Second, want: ClockstepStepped, pending: 6 * time.Second},
		{step: -6 * time.Second, want: ClockstepCorrected},
		{step: far, want: ClockstepStepped, pending: far},
		{pass: AcceptClockStepAfter - 1, pending: far},
		{step: far, want: ClockstepStepped, pending: 2 * far},
		{pass: AcceptClockStepAfter - 1, pending: 2 * far},
		{pass: 1, want: ClockstepAccepted, forward: true},
		{step: -far, want: ClockstepStepped, pending: -far},
		{confirm: true, want: ClockstepAccepted, forward: true},
	} {
		now.Mono, now.Wall = now.Mono.Add(c.pass), now.Wall+model.Wall(c.pass+c.step)
		if c.confirm {
			w.Confirm()
		}
		if got := w.Observe(now, 5*time.Second); got != c.want || w.Pending() != c.pending {
			t.Fatalf("reading %d: event %d with %v pending, want %d with %v", i, got, w.Pending(), c.want, c.pending)
		}
		if got := time.Duration(now.Wall - w.Steady(now)); got != c.pending {
			t.Fatalf("reading %d: the steady time is %v behind, want %v", i, got, c.pending)
		}
		if (w.LastForward() == now.Wall) != c.forward {
			t.Fatalf("reading %d: last forward step at %d, now is %d", i, w.LastForward(), now.Wall)
		}
	}
}
