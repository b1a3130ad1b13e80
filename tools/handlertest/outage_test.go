//go:build integration

package handlertest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

var outageLength = flag.Duration("outage", 30*time.Second, "the length of the outage in TestIntegrationOutage")

// database is what all handlers of a case need.
type database struct{ isDown atomic.Bool }

func (d *database) write(context.Context, int) error {
	if d.isDown.Load() {
		return errOutage
	}
	return nil
}

// twoOutages fails every handler call for a while, and again for ten seconds, while messages keep arriving.
func twoOutages(length time.Duration, s settings) func(*testCase) {
	return func(c *testCase) {
		c.create(setup{partitions: 8, attempts: maxAttempts})
		var db database
		c.start(s, db.write)
		c.publishEvery(time.Second/20, 100)
		c.awaitHandled(40)

		retries := c.failFor(&db, length)
		// Catching up would take CPU time from a case that is timed. The outage lasts until that has ended.
		if !c.isTimed {
			defer c.reserveCPU(c.t, light, c.variant)()
		}
		db.isDown.Store(false)
		c.awaitHandled(c.handledCount() + 1)
		time.Sleep(time.Second)
		first := len(c.deadLetters())
		c.failFor(&db, 10*time.Second)
		c.stopPublishing()
		db.isDown.Store(false)
		recoveredAt := time.Now()
		c.holdsBy(recoveredAt.Add(patience), c.isAcked)

		dead := len(c.deadLetters())
		// A worker that restarts is a new member each time.
		isPaced := s.RestartsAtFailure || retries <= 1.2
		c.measured(first <= maxDeadLetters && dead-first <= maxDeadLetters && isPaced && c.waiting() <= dead,
			"%d dead letters in %v, and %d in the second outage; %.2f retries/s; %d messages wait %.1fs after the recovery",
			first, length, dead-first, retries, max(c.waiting()-dead, 0), time.Since(recoveredAt).Seconds())
		c.finish()
	}
}

// failFor starts an outage, and returns after a time with the retries per second in its second half. A
// worker that has had too little CPU time opens the breaker late, and the count starts no earlier.
func (c *testCase) failFor(db *database, length time.Duration) (retriesPerSecond float64) {
	db.isDown.Store(true)
	time.Sleep(length)
	counted := length / 2
	if openFor := must(c.describe())(c.t).GetBreaker().GetOpenFor().AsDuration(); openFor < counted+2*time.Second {
		time.Sleep(counted + 2*time.Second - openFor)
	}
	from := time.Now().Add(-counted).UnixMilli()
	retries, hasFailed := 0, map[string]bool{}
	for _, f := range c.failures() {
		if hasFailed[f.start.Payload] && f.start.At > from {
			retries++
		}
		hasFailed[f.start.Payload] = true
	}
	return float64(retries) / counted.Seconds()
}

// outageWithCrash checks that circuit breakers survive an outage, with a crash of their coordinator in it. Each kind of
// consumer has a subscription of one topic. Nobody intervenes.
func outageWithCrash(c *testCase) {
	const margin = 5 * time.Second // of normal operation, before and after
	c.create(setup{})
	for _, v := range []variant{{golang, shared}, {golang, keyOrdered}, {googlePython, keyOrdered}, {push, keyOrdered}} {
		c.newSubscription("for-"+v.consumer+"-"+v.mode, v).create(setup{adjust: withPushConcurrency})
	}
	var db database
	for _, s := range c.subscriptions {
		s.addDeadLetters("--circuit-breaker") // Pub/Sub clients start without
		s.start(settings{Concurrency: defaultPartitions}, db.write)
	}
	for _, s := range c.subscriptions {
		s.await("the consumer has begun", func() bool { return s.consumer == push || s.workers[0].count("subscribed") > 0 })
	}
	c.publishEvery(time.Second/100, defaultKeys)
	time.Sleep(margin)

	db.isDown.Store(true)
	began := time.Now()
	for _, s := range c.subscriptions {
		s.eventually(slack-time.Since(began), func() error {
			state, err := s.describe()
			if state.GetBreaker().GetState() != tapedeckv1.BreakerState_BREAKER_STATE_OPEN {
				return errors.Join(err, fmt.Errorf("the breaker of %s is not open: {%v}", s.id, state.GetDiagnosis()))
			}
			return nil
		})
	}
	time.Sleep(*outageLength/2 - time.Since(began))
	c.crashCoordinators()
	time.Sleep(max(*outageLength-time.Since(began), margin))

	recoveredAt, backlogEnd := time.Now(), c.published()
	db.isDown.Store(false)
	time.Sleep(margin)
	c.stopPublishing()
	c.flush()
	deadline := time.Now().Add(patience + *outageLength)
	for _, s := range c.subscriptions {
		s.eventually(time.Until(deadline), func() error {
			state, err := s.describe()
			if err != nil || state.GetLag() > 0 || causeOf(state.GetDiagnosis()) != "ok" {
				return errors.Join(err, fmt.Errorf("the lag of %s is %d: {%v}", s.id, state.GetLag(), state.GetDiagnosis()))
			}
			return nil
		})
		s.finish()
		s.checkFirstSuccesses()
		heldUp := 0
		for number := range backlogEnd {
			if at, _ := s.handledAt(c.message(number).payload); at.After(recoveredAt) {
				heldUp++
			}
		}
		dead := len(s.deadLetters())
		c.measured(dead <= maxDeadLetters && heldUp > 0, "%s: %d dead letters of %d messages; %d were held up for %.0fs",
			s.id, dead, c.published(), heldUp, recoveredAt.Sub(began).Seconds())
	}
}

// checkFirstSuccesses requires that the messages of a key, or in ordered mode of a partition, first succeed in order.
func (s *subscription) checkFirstSuccesses() {
	if s.mode == shared {
		return // it has no order
	}
	last, hasSucceeded := map[string]int{}, map[int]bool{}
	for _, call := range s.calls() {
		number := numberOf(call.start.Payload)
		if call.end.Result != "succeeded" || hasSucceeded[number] {
			continue
		}
		hasSucceeded[number] = true
		lane := s.key(number % defaultKeys)
		if s.mode == ordered {
			lane = fmt.Sprint(s.partitionOf(lane))
		}
		if number < last[lane] {
			s.t.Errorf("%s: message %d was first handled after %d", s.id, number, last[lane])
			return
		}
		last[lane] = number
	}
}

// crashCoordinators kills one node after another, until each subscription has lost the leader of its coordinator.
// A node starts again when the others have taken over.
func (c *testCase) crashCoordinators() {
	leaders := c.awaitLeaders(nil)
	for pending := slices.Sorted(maps.Keys(leaders)); len(pending) > 0; leaders = c.awaitLeaders(nil) {
		victim := leaders[pending[0]]
		pending = slices.DeleteFunc(pending, func(ref string) bool { return leaders[ref] == victim })
		check(c.t, harness.Crash.Inject(c.t.Context(), victim, func() error {
			c.t.Logf("killed %s; the coordinators of %d subscriptions remain", victim.ID, len(pending))
			c.awaitLeaders(victim)
			return nil
		}))
		check(c.t, c.cluster.AwaitWhole(c.t.Context(), patience, nil))
	}
}

// awaitLeaders returns the node that coordinates each subscription, which is the one that has its metrics.
func (c *testCase) awaitLeaders(down *harness.Node) (leaders map[string]*harness.Node) {
	check(c.t, c.cluster.Await(c.t.Context(), patience, func(ctx context.Context) error {
		leaders = map[string]*harness.Node{}
		for _, n := range c.cluster.Nodes {
			if n == down {
				continue
			}
			text, err := c.admin.Metrics(ctx, n.Address)
			if err != nil {
				return err
			}
			for _, match := range sampleLine.FindAllStringSubmatch(text, -1) {
				leaders[match[3]] = n
			}
		}
		if len(leaders) < len(c.subscriptions) {
			return fmt.Errorf("%d of %d subscriptions have a coordinator", len(leaders), len(c.subscriptions))
		}
		return nil
	}))
	return leaders
}
