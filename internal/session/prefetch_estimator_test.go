package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// run makes calls one after the other, and returns when the last has ended.
func run(e *prefetchEstimator, now model.Mono, calls int, each time.Duration) model.Mono {
	for range calls {
		e.Begin(now)
		e.End(now.Add(each), now, e.Batch())
		now = now.Add(each)
	}
	e.Refresh(now)
	return now
}

func wantCapacity(t *testing.T, e *prefetchEstimator, want int) {
	t.Helper()
	if got := e.capacity(); got != want {
		t.Fatalf("capacity %d; want %d", got, want)
	}
}

func TestCapacityIsTwoSecondsOfWork(t *testing.T) {
	for job, want := range map[time.Duration]int{10 * time.Millisecond: 201, time.Second: 3, 45 * time.Second: 1} {
		e := newPrefetchEstimator(1, 1)
		wantCapacity(t, e, 1)
		now := run(e, 1, 100, job)
		wantCapacity(t, e, want)
		e.Refresh(now.Add(time.Hour))
		wantCapacity(t, e, want)
	}
}

// fail is run for calls that fail.
func fail(e *prefetchEstimator, now model.Mono, calls int, each time.Duration) model.Mono {
	for range calls {
		now = run(e, now, 1, each)
		e.Fail(now)
	}
	e.Refresh(now)
	return now
}

func TestInstantFailuresAddCapacityForASecond(t *testing.T) {
	for failures, want := range map[int]int{1: 2, 10: 11, 1000: 1 + maxRecentFailures} {
		e := newPrefetchEstimator(1, 1)
		now := fail(e, 1, failures, time.Microsecond)
		wantCapacity(t, e, want)
		now = now.Add(time.Second)
		e.Refresh(now)
		wantCapacity(t, e, 1)
		run(e, now, 1, time.Second/2)
		wantCapacity(t, e, 4)
	}
}

func TestSlowFailuresAddNoMoreCapacityThanSuccesses(t *testing.T) {
	e := newPrefetchEstimator(1, 1)
	fail(e, 1, 1, 45*time.Second)
	wantCapacity(t, e, 1)
}

func TestCapacityFollowsASlowdown(t *testing.T) {
	e := newPrefetchEstimator(1, 1)
	now := run(e, 1, 1000, time.Millisecond)
	e.Begin(now)
	e.Refresh(now.Add(PrefetchTarget + time.Second))
	wantCapacity(t, e, 0)
	if !e.isStalled() || e.needsPull(0) {
		t.Fatal("a handler that hangs is expected back")
	}
	e.End(now.Add(time.Minute), now, 1)
	run(e, now.Add(time.Minute), 1, time.Minute)
	wantCapacity(t, e, 1)
}

func TestNextBatchIsFetchedShortlyBeforeItIsNeeded(t *testing.T) {
	e := newPrefetchEstimator(1, 500)
	wantCapacity(t, e, 500)
	now := run(e, 1, 2, time.Minute)
	e.Begin(now)
	wantCapacity(t, e, 0)
	if want := now.Add(time.Minute - PrefetchTarget); e.NextDue() != want {
		t.Fatalf("due at %v; want %v", e.NextDue(), want)
	}
	e.Refresh(e.NextDue())
	wantCapacity(t, e, 500)
}

func TestPullsWaitUntilHalfOfThePrefetchIsUsed(t *testing.T) {
	e := newPrefetchEstimator(1, 1)
	e.Begin(run(e, 1, 100, 10*time.Millisecond))
	if e.needsPull(101) || !e.needsPull(100) {
		t.Fatalf("the low mark of %d messages is not 100", e.capacity())
	}
}
