package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRunningTimeLeavesOutOnlyTheWaitInABuffer(t *testing.T) {
	second := func(n int) model.Mono { return model.Mono(time.Duration(n) * time.Second) }
	var tracker healthTracker
	first := healthLease{Holder: 1, Offset: 7, Since: second(10)}
	runningAt := func(n int) time.Duration {
		tracker.Observe(second(n), 1, func(model.Partition) healthObservation { return healthObservation{First: first} })
		return tracker.Describe(second(n), 0).Running.For
	}
	runningAt(10)
	tracker.Settled(second(20), healthLease{Holder: 1, Since: second(9)})
	if got := runningAt(50); got != 30*time.Second {
		t.Errorf("after an earlier delivery was completed: %v", got)
	}
	tracker.Settled(second(50), healthLease{Holder: 1, Since: second(49)})
	tracker.Settled(second(50), healthLease{Holder: 2, Since: second(1)})
	if got := runningAt(60); got != 40*time.Second {
		t.Errorf("after a later delivery was completed: %v", got)
	}
}

func TestPausesAndReturnsDoNotRestartTheTimeWithoutProgressForEver(t *testing.T) {
	minute := func(n int) model.Mono { return model.Mono(time.Duration(n) * time.Minute) }
	var tracker healthTracker
	expect := func(at int, isAttended bool, wantMinutes int) {
		t.Helper()
		tracker.Observe(minute(at), 1, func(model.Partition) healthObservation { return healthObservation{} })
		tracker.attended(minute(at), isAttended)
		if got, _ := tracker.StoppedFor(minute(at), 0); got != time.Duration(wantMinutes)*time.Minute {
			t.Errorf("minute %d: stopped for %v", at, got)
		}
	}
	expect(1, false, 0)
	expect(10, true, 0)
	expect(12, false, 2)
	expect(14, true, 4)
	tracker.Paused(minute(15))
	tracker.unpaused(minute(30))
	expect(31, true, 6)
}

func TestOnlyTimeRemovesOutcomes(t *testing.T) {
	var outcomes healthOutcomes
	start := model.Mono(time.Hour)
	outcomes.Add(start, call.OutcomeCounts{Failed: 1})
	for after, want := range map[time.Duration][3]uint64{
		39 * time.Second: {1, 0, 1}, time.Minute: {1, 0, 0}, 70 * time.Second: {1, 1, 0}, 2 * time.Minute: {1, 0, 0},
		call.LongWindow: {},
	} {
		o := outcomes.Describe(start.Add(after))
		if got := [3]uint64{o.All.Failed, o.Earlier.Failed, o.Latest.Failed}; got != want {
			t.Errorf("after %v: %+v", after, o)
		}
	}
}

func TestAPauseOnlyInterruptsFailures(t *testing.T) {
	minute := func(n int) model.Mono { return model.Mono(time.Duration(n) * time.Minute) }
	var tracker healthTracker
	var outcomes healthOutcomes
	for at := minute(10); at < minute(12); at = at.Add(time.Second) {
		outcomes.Add(tracker.OutcomeTime(at), call.OutcomeCounts{Failed: 1})
	}
	tracker.Paused(minute(12))
	tracker.unpaused(minute(30))

	if got := tracker.FailingFor(minute(31), 21*time.Minute, 19*time.Minute); got != 3*time.Minute {
		t.Errorf("a message that first failed two minutes before the pause: %v", got)
	}
	if got := tracker.FailingFor(minute(31), time.Second, 0); got != time.Second {
		t.Errorf("a message that first failed after the pause: %v", got)
	}
	for at := minute(30); at < minute(31); at = at.Add(time.Second) {
		if o := outcomes.Describe(tracker.OutcomeTime(at)); o.Earlier.Failed == 0 || o.Latest.Failed > 0 {
			t.Fatalf("%v after the pause: %+v", at.Sub(minute(30)), o)
		}
	}
}
