//go:build integration

package progresstest

import (
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

const maxUnproven = 10

// outage fails every handler call for a while, and again for ten seconds, while messages keep arriving.
func outage(length time.Duration, w worker) func(*testCase) {
	return func(c *testCase) {
		c.create(setup{partitions: 8, hasDeadLetters: true})
		c.start(w)
		stopPublishing := c.keepPublishing(20)
		c.awaitHandled(40)

		retries := c.failFor(length)
		// Catching up would take CPU time from a case that is timed. The outage lasts until that has ended.
		release := c.reserveCPU(c.t, light, c.variant)
		defer release()
		c.setOutage(false)
		c.awaitHandled(c.history.handledCount() + 1)
		time.Sleep(time.Second)
		first := len(c.deadLetters())
		c.failFor(10 * time.Second)
		stopPublishing()
		c.setOutage(false)
		recoveredAt := time.Now()
		c.await(recoveredAt.Add(patience), c.isAcked)

		dead := len(c.deadLetters())
		// A worker that exits is a new member each time.
		isPaced := w.exits || retries <= 1.2
		c.measured(first <= maxUnproven && dead-first <= maxUnproven && isPaced && c.waiting() <= dead,
			"%d dead letters in %v, and %d in the second outage; %.2f retries/s; %d messages wait %.1fs after the recovery",
			first, length, dead-first, retries, max(c.waiting()-dead, 0), time.Since(recoveredAt).Seconds())
	}
}

// failFor starts an outage, and returns after a time with the retries per second in its second half. A
// worker that has had too little CPU time opens the breaker late, and the count starts no earlier.
func (c *testCase) failFor(length time.Duration) (retriesPerSecond float64) {
	c.setOutage(true)
	time.Sleep(length)
	counted := length / 2
	if openFor := must(c.describe())(c.t).GetBreaker().GetOpenFor().AsDuration(); openFor < counted+2*time.Second {
		time.Sleep(counted + 2*time.Second - openFor)
	}
	from := time.Now().Add(-counted)
	retries, hasFailed := 0, map[string]bool{}
	for _, f := range c.history.failures() {
		if hasFailed[f.payloads[0]] && f.start.After(from) {
			retries++
		}
		hasFailed[f.payloads[0]] = true
	}
	return float64(retries) / counted.Seconds()
}

// fewBadMessages has a backlog of 1,000 in which every fiftieth message is bad, and nothing after it.
func fewBadMessages(s setup) func(*testCase) {
	const (
		count, badEvery = 1000, 50
		// In ordered mode, the attempts of a partition's bad messages follow each other, and take 1.5 s for each.
		limit = 15 * time.Second
	)
	s.hasDeadLetters = true
	return func(c *testCase) {
		c.create(s)
		for i := range count {
			kind := good
			if i%badEvery == badEvery/2 {
				kind = bad
			}
			c.publish(kind, keyName(i))
		}
		check(c.t, c.producer.Flush(c.t.Context()))
		began := time.Now()
		c.start(worker{})
		isDone := c.await(began.Add(2*limit), c.isAcked)
		took := time.Since(began)
		dead, hasAlarm := len(c.deadLetters()), must(c.describe())(c.t).GetDiagnosis().GetAlarm()
		c.measured(isDone && took <= limit && dead == count/badEvery && c.waiting() == dead && !hasAlarm,
			"%d dead letters after %.1fs (limit %v); alarm: %t", dead, took.Seconds(), limit, hasAlarm)
	}
}

// brokenWorker has a worker that fails every message, beside a healthy one.
func brokenWorker(c *testCase) {
	const limit = 20 * time.Second
	c.create(setup{hasDeadLetters: true})
	c.start(worker{})
	c.start(worker{isBroken: true})
	c.await(time.Now().Add(patience), func() bool {
		state, _ := c.describe()
		members := state.GetMembers()
		return len(members) == 2 && len(members[0].GetPartitions()) == len(members[1].GetPartitions())
	})
	began := time.Now()
	c.publishBacklog(good, 100, 100)
	isDone := c.await(began.Add(limit), c.isAcked)
	dead := len(c.deadLetters())
	c.measured(isDone && dead <= maxUnproven && c.waiting() == dead, "%d dead letters of 100 good messages in %.1fs", dead,
		time.Since(began).Seconds())
}

// limitedMessage has a push endpoint that always answers 429 for one message.
func limitedMessage(c *testCase) {
	const limit = 10 * time.Second
	c.create(setup{hasDeadLetters: true})
	c.publishBacklog(limited, 1, 1)
	time.Sleep(3 * time.Second)
	began := time.Now()
	for i := range 100 {
		c.publish(good, keyName(1+i))
	}
	isDone := c.await(began.Add(limit), func() bool { return c.waiting() == 1 })
	state := must(c.describe())(c.t).GetBreaker()
	c.measured(isDone && len(c.deadLetters()) == 0 && state.GetState() == tapedeckv1.BreakerState_BREAKER_STATE_CLOSED,
		"%d of 100 other messages have arrived after %.1fs", c.history.handledCount(), time.Since(began).Seconds())
}
