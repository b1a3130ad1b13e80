//go:build integration

package handlertest

import (
	"cmp"
	"slices"
	"time"
)

const fleetSize = 10

// backlog describes ten workers that find their messages waiting.
type backlog struct {
	job            time.Duration
	messages, keys int
	// startEvery is the time between the starts of two workers.
	startEvery time.Duration
	// hasSlowWorker makes the first worker ten times slower.
	hasSlowWorker bool
}

func (b backlog) jobOf(worker int) time.Duration {
	if b.hasSlowWorker && worker == 0 {
		return 10 * b.job
	}
	return b.job
}

// idealTime is the time that the workers need if each is busy from its start, and jobs can be divided at will.
// It assumes that all have started by then.
func (b backlog) idealTime() time.Duration {
	var perSecond, missedJobs float64
	for i := range fleetSize {
		rate := 1 / b.jobOf(i).Seconds()
		perSecond += rate
		missedJobs += rate * float64(i) * b.startEvery.Seconds()
	}
	return time.Duration((float64(b.messages) + missedJobs) / perSecond * float64(time.Second))
}

// stretch returns how much longer than planned the jobs took. A busy machine wakes a sleeping handler late.
func (b backlog) stretch(calls []handlerCall) float64 {
	var planned, actual time.Duration
	for _, c := range calls {
		if c.end.At != 0 {
			planned += b.jobOf(c.worker)
			actual += time.Duration(c.end.At-c.start.At) * time.Millisecond
		}
	}
	return max(1, actual.Seconds()/max(planned, 1).Seconds())
}

func (b backlog) limit() time.Duration { return b.idealTime()*13/10 + b.jobOf(0) }

func (b backlog) play(c *testCase) {
	c.create(setup{})
	c.publishBacklog(good, b.messages, b.keys)

	began := time.Now()
	for i := range fleetSize {
		time.Sleep(time.Until(began.Add(time.Duration(i) * b.startEvery)))
		c.startJobs(b.jobOf(i), settings{})
	}
	// The extra time shows by how much a limit was missed.
	isDone := c.holdsBy(began.Add(b.limit()+30*time.Second), func() bool { return c.waiting() == 0 })
	end := time.Now()
	calls := c.calls()
	if isDone {
		last := slices.MaxFunc(calls, func(x, y handlerCall) int { return cmp.Compare(x.end.At, y.end.At) })
		end = time.UnixMilli(last.end.At)
	}
	took := end.Sub(began)
	actual := b
	actual.job = time.Duration(float64(b.job) * b.stretch(calls))
	c.measured(isDone && took <= actual.limit(), "%d of %d jobs of %v in %.1fs (ideal %.1fs, limit %.1fs); calls %v",
		c.handledCount(), b.messages, actual.job.Round(b.job/100), took.Seconds(), actual.idealTime().Seconds(),
		actual.limit().Seconds(), c.callsByWorker(began, end))
	c.finish()
}
