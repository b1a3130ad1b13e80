package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestSteps(t *testing.T) {
	const far = 200 * time.Hour
	var w clockStepWatch
	now := model.Instant{Mono: 1, Wall: model.Wall(1000 * time.Hour)}
	for i, c := range []struct {
		pass, step time.Duration
		confirm    bool
		want       clockEvent
		pending    time.Duration
		forward    bool // lastForward is now
	}{
		{},
		{pass: time.Hour, step: 3 * time.Second},
		{step: 3 * time.Second, want: clockstepStepped, pending: 6 * time.Second},
		{step: -6 * time.Second, want: clockstepCorrected},
		{step: far, want: clockstepStepped, pending: far},
		{pass: acceptClockStepAfter - 1, pending: far},
		{step: far, want: clockstepStepped, pending: 2 * far},
		{pass: acceptClockStepAfter - 1, pending: 2 * far},
		{pass: 1, want: clockstepAccepted, forward: true},
		{step: -far, want: clockstepStepped, pending: -far},
		{confirm: true, want: clockstepAccepted, forward: true},
	} {
		now.Mono, now.Wall = now.Mono.Add(c.pass), now.Wall+model.Wall(c.pass+c.step)
		if c.confirm {
			w.Confirm()
		}
		if got := w.Observe(now, 5*time.Second); got != c.want || w.Pending() != c.pending {
			t.Fatalf("reading %d: event %d with %v pending, want %d with %v", i, got, w.Pending(), c.want, c.pending)
		}
		if got := time.Duration(now.Wall - w.steady(now)); got != c.pending {
			t.Fatalf("reading %d: the steady time is %v behind, want %v", i, got, c.pending)
		}
		if (w.lastForward() == now.Wall) != c.forward {
			t.Fatalf("reading %d: last forward step at %d, now is %d", i, w.lastForward(), now.Wall)
		}
	}
}
