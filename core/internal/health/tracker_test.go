package health

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestRunningTimeLeavesOutOnlyTheWaitInABuffer(t *testing.T) {
	second := func(n int) model.Mono { return model.Mono(time.Duration(n) * time.Second) }
	var tracker Tracker
	first := Lease{Holder: 1, Offset: 7, Since: second(10)}
	runningAt := func(n int) time.Duration {
		tracker.Observe(second(n), 1, func(model.Partition) Observation { return Observation{First: first} })
		return tracker.Describe(second(n), 0).Running.For
	}
	runningAt(10)
	tracker.Settled(second(20), Lease{Holder: 1, Since: second(9)})
	if got := runningAt(50); got != 30*time.Second {
		t.Errorf("after an earlier delivery was completed: %v", got)
	}
	tracker.Settled(second(50), Lease{Holder: 1, Since: second(49)})
	tracker.Settled(second(50), Lease{Holder: 2, Since: second(1)})
	if got := runningAt(60); got != 40*time.Second {
		t.Errorf("after a later delivery was completed: %v", got)
	}
}
