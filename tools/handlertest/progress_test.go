//go:build integration

package handlertest

import (
	"context"
	"errors"
	"slices"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// The cases in this file check that no worker idles while work waits. Each worker has one handler, and its library's
// default options.

var errJob = errors.New("the job has failed")

// startJobs starts a worker that treats each message as its kind says. It follows a script, because on a busy machine
// a question to the test would take longer than many of the jobs.
func (c *testCase) startJobs(length time.Duration, s settings) *worker {
	if c.consumer != push {
		s.SharesProcess = true
		s.DelayMs = int(length.Milliseconds())
		return c.start(s, nil)
	}
	// The jobs of an endpoint take no time.
	return c.start(s, func(_ context.Context, number int) error {
		return map[string]error{bad: errJob, limited: delayError(0)}[c.message(number).kind]
	})
}

// callsByWorker counts each worker's calls that started in [from, to), and have ended.
func (c *testCase) callsByWorker(from, to time.Time) []int {
	counts := make([]int, len(c.workers))
	for _, call := range c.calls() {
		if call.end.At != 0 && call.start.At >= from.UnixMilli() && call.start.At < to.UnixMilli() {
			counts[call.worker]++
		}
	}
	return counts
}

func (w *worker) latestStart() (at time.Time) {
	if starts := w.eventsOf("start"); len(starts) > 0 {
		at = time.UnixMilli(starts[len(starts)-1].At)
	}
	return at
}

// burst is a number of messages of one kind that arrive evenly.
type burst struct {
	kind  string
	count int
	over  time.Duration
}

// badMessages checks that the circuit breaker does not hold good messages back behind bad ones.
func badMessages(bursts ...burst) func(*testCase) {
	return func(c *testCase) {
		limit := 15 * time.Second
		if c.mode == shared {
			limit = 5 * time.Second
		}
		c.create(setup{partitions: 8, attempts: maxAttempts})
		goodKeys, badKeys := c.separateKeys(100, max(100, bursts[0].count/5))
		keys := map[string][]string{good: goodKeys, bad: badKeys}
		c.startJobs(0, settings{})
		c.publish(good, goodKeys[0])
		c.awaitHandled(1)

		goodCount := 0
		for _, b := range bursts {
			began := time.Now()
			for i := range b.count {
				time.Sleep(time.Until(began.Add(b.over * time.Duration(i) / time.Duration(b.count))))
				c.publish(b.kind, keys[b.kind][i%len(keys[b.kind])])
			}
			if b.kind == good {
				goodCount += b.count
			}
		}
		c.holdsBy(time.Now().Add(2*limit), func() bool { return c.handledCount() > goodCount })
		longest := c.longestWait(1)
		c.measured(longest <= limit, "good messages waited up to %.1fs (limit %v); %d of %d still wait; %d failed calls",
			longest.Seconds(), limit, goodCount+1-c.handledCount(), goodCount, len(c.failures()))
	}
}

// separateKeys returns keys for good and for bad messages. In ordered mode, they have different partitions too.
func (c *testCase) separateKeys(goodCount, badCount int) (goodKeys, badKeys []string) {
	const goodPartitions = 2
	for i := 0; len(goodKeys) < goodCount || len(badKeys) < badCount; i++ {
		key := c.key(i)
		isGood := i%2 == 0
		if c.mode == ordered {
			isGood = c.partitionOf(key) < goodPartitions
		}
		if isGood {
			goodKeys = append(goodKeys, key)
		} else {
			badKeys = append(badKeys, key)
		}
	}
	return goodKeys[:goodCount], badKeys[:badCount]
}

// fewBadMessages has a backlog of 1,000 in which every fiftieth message is bad, and nothing after it.
func fewBadMessages(s setup) func(*testCase) {
	const (
		count, badEvery = 1000, 50
		// In ordered mode, the attempts of a partition's bad messages follow each other, and take 1.5 s for each.
		limit = 15 * time.Second
	)
	s.attempts = maxAttempts
	return func(c *testCase) {
		c.create(s)
		if c.consumer == push {
			c.startJobs(0, settings{}) // a node sends at once, and would find no endpoint
		}
		for i := range count {
			kind := good
			if i%badEvery == badEvery/2 {
				kind = bad
			}
			c.publish(kind, c.key(i))
		}
		c.flush()
		began := time.Now()
		if c.consumer != push {
			c.startJobs(0, settings{})
		}
		isDone := c.holdsBy(began.Add(2*limit), c.isAcked)
		took := time.Since(began)
		dead, hasAlarm := len(c.deadLetters()), must(c.describe())(c.t).GetDiagnosis().GetAlarm()
		c.measured(isDone && took <= limit && dead == count/badEvery && c.waiting() == dead && !hasAlarm,
			"%d dead letters after %.1fs (limit %v); alarm: %t", dead, took.Seconds(), limit, hasAlarm)
		c.finish()
	}
}

// brokenBesideHealthyWorker has a worker that fails every message.
func brokenBesideHealthyWorker(c *testCase) {
	const limit = 20 * time.Second
	c.create(setup{attempts: maxAttempts})
	c.startJobs(0, settings{})
	c.start(settings{}, func(context.Context, int) error { return errJob })
	c.holdsBy(time.Now().Add(patience), func() bool {
		state, _ := c.describe()
		members := state.GetMembers()
		return len(members) == 2 && len(members[0].GetPartitions()) == len(members[1].GetPartitions())
	})
	began := time.Now()
	c.publishBacklog(good, 100, 100)
	isDone := c.holdsBy(began.Add(limit), c.isAcked)
	dead := len(c.deadLetters())
	c.measured(isDone && dead <= maxDeadLetters && c.waiting() == dead, "%d dead letters of 100 good messages in %.1fs",
		dead, time.Since(began).Seconds())
	c.finish()
}

// limitedMessage has a push endpoint that always answers 429 for one message.
func limitedMessage(c *testCase) {
	const limit = 10 * time.Second
	c.create(setup{attempts: maxAttempts})
	c.startJobs(0, settings{})
	c.publishBacklog(limited, 1, 1)
	time.Sleep(3 * time.Second)
	began := time.Now()
	for i := range 100 {
		c.publish(good, c.key(1+i))
	}
	isDone := c.holdsBy(began.Add(limit), func() bool { return c.waiting() == 1 })
	state := must(c.describe())(c.t).GetBreaker()
	c.measured(isDone && len(c.deadLetters()) == 0 && state.GetState() == tapedeckv1.BreakerState_BREAKER_STATE_CLOSED,
		"%d of 100 other messages have arrived after %.1fs", c.handledCount(), time.Since(began).Seconds())
}

// joinOverloadedWorker adds nine workers to one that has handled a third of the traffic for a while.
func joinOverloadedWorker(c *testCase) {
	const (
		job        = 50 * time.Millisecond
		perSecond  = 60
		workLimit  = 15 * time.Second
		drainLimit = time.Minute
		// minCalls is half a second of work, so that a single stray message does not count as working.
		minCalls = 10
	)
	c.create(setup{partitions: fleetSize})
	c.startJobs(job, settings{})
	c.publishEvery(time.Second/perSecond, 100)
	time.Sleep(20 * time.Second)

	backlog := c.waiting()
	joinedAt := time.Now()
	for range fleetSize - 1 {
		c.startJobs(job, settings{})
	}
	var counts []int
	doAllWork := c.holdsBy(joinedAt.Add(workLimit), func() bool {
		counts = c.callsByWorker(joinedAt, joinedAt.Add(workLimit))
		return slices.Min(counts) >= minCalls
	})
	workAfter := time.Since(joinedAt)
	isDrained := c.holdsBy(joinedAt.Add(drainLimit), func() bool { return c.waiting() < perSecond })
	c.measured(doAllWork && isDrained, "calls after %.1fs (limit %v): %v; the backlog of %d is %d after %.1fs",
		workAfter.Seconds(), workLimit, counts, backlog, c.waiting(), time.Since(joinedAt).Seconds())
}

// pauseBacklog pauses a worker with one-second jobs. Instant jobs before those make it prefetch many.
func pauseBacklog(instantJobs int) func(*testCase) {
	const (
		limit       = 5 * time.Second
		resumeLimit = 15 * time.Second
	)
	return func(c *testCase) {
		c.create(setup{})
		// With one key, all instant jobs come first in every mode.
		c.publishBacklog(instant, instantJobs, 1)
		if instantJobs > 0 {
			c.publishBacklog(good, 3000, 1)
		} else {
			c.publishBacklog(good, 3000, 100)
		}
		w := c.startJobs(time.Second, settings{})
		c.awaitHandled(instantJobs + 2)

		c.setPaused(true)
		pausedAt := time.Now()
		time.Sleep(3 * limit)
		lastStart := w.latestStart().Sub(pausedAt)

		resumedAt := time.Now()
		c.setPaused(false)
		hasResumed := c.holdsBy(resumedAt.Add(resumeLimit), func() bool { return w.latestStart().After(resumedAt) })
		c.measured(lastStart <= limit && hasResumed,
			"the last handler started %.1fs after the pause (limit %v), and the next %.1fs after the resume",
			lastStart.Seconds(), limit, time.Since(resumedAt).Seconds())
	}
}

// badMessageInBatch checks that a message which fails every batch takes no other along.
func badMessageInBatch(c *testCase) {
	const (
		count = 400
		limit = 15 * time.Second
	)
	c.create(setup{attempts: maxAttempts})
	c.publishBacklog(good, count/3, 100)
	badNumber := c.publish(bad, c.key(50))
	c.publishBacklog(good, count-count/3-1, 100)

	began := time.Now()
	c.startJobs(10*time.Millisecond, settings{Form: "batch", BatchSize: 500})
	c.holdsBy(began.Add(2*limit), c.isAcked)
	took := time.Since(began)
	dead := c.deadLetters()
	c.measured(took <= limit && c.waiting() == 1 && slices.Equal(dead, []int{badNumber}),
		"after %.1fs (limit %v), %d good messages are unhandled, with %d dead letters",
		took.Seconds(), limit, c.waiting()-1, len(dead))
	c.finish()
}
