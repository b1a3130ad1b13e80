//go:build integration

package handlertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// culprit is the number of the message that fails or hangs.
	culprit = 13
	// stuckAfter replaces the guide's longer times in some incidents.
	stuckAfter = 20 * time.Second
	// controlTime exceeds every time in the guide's table, except those of `hung` and `paused`.
	controlTime = 70 * time.Second
)

var (
	errPoison = errors.New("zip code is missing")
	errOutage = errors.New("the database is down")
)

// fail takes a moment, because a Pub/Sub subscription redelivers without a backoff by default.
func fail(ctx context.Context, err error) error {
	harness.Sleep(ctx, 500*time.Millisecond)
	return err
}

// takes returns a handler whose jobs take a while.
func takes(d time.Duration) handler {
	return func(ctx context.Context, _ int) error {
		harness.Sleep(ctx, d)
		return ctx.Err()
	}
}

// untilFixed returns a handler that succeeds at once after the incident.
func (c *incident) untilFixed(handle handler) handler {
	return func(ctx context.Context, number int) error {
		if c.isFixed.Load() {
			return nil
		}
		return handle(ctx, number)
	}
}

func poisoned(ctx context.Context, number int) error {
	if number == culprit {
		return fail(ctx, errPoison)
	}
	return nil
}

// blockAtCulprit returns from the culprit when it is canceled, or when the incident is over.
func (c *incident) blockAtCulprit(ctx context.Context, number int) error {
	for number == culprit && !c.isFixed.Load() {
		if !harness.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}

// startTraffic publishes a message for each key, and then one a second. It returns the time of the first.
func (c *incident) startTraffic() time.Time {
	onset := time.Now()
	c.publishNext(defaultKeys)
	c.publishEvery(time.Second, defaultKeys)
	return onset
}

// reported returns the error that the diagnosis must quote. The guide: "Pub/Sub clients cannot send errors."
func (c *incident) reported(err error) string {
	if c.isGoogle() {
		return ""
	}
	return err.Error()
}

func (c *incident) skipCulprit() {
	partition, offset := c.positionOf(culprit)
	c.cli("skip", fmt.Sprintf("%d/%d --discard", partition, offset))
	c.giveUp(culprit)
}

func noConsumer(c *incident) {
	c.stop(c.begin(succeed))
	want := finding{cause: "no_consumer", alarm: true, alert: alertBehind, after: time.Minute, isExact: true}
	if c.consumer == push {
		// The node is the consumer, and it finds the endpoint gone.
		want = finding{cause: "failing", alarm: true, alert: alertFailing, after: 10 * time.Second, lastError: "refused"}
	}
	c.expect(c.startTraffic(), want)
	c.consume(succeed)
	c.resolve()
}

// neverUsed checks that scrapes alone find a subscription that nobody has consumed or described.
func neverUsed(c *incident) {
	c.want = finding{cause: "no_consumer", alarm: true, alert: alertBehind, after: time.Minute, isExact: true}
	onset := time.Now()
	c.publishNext(defaultKeys)
	c.awaitStated(onset, func() error {
		var s scrape
		s, c.held = c.monitor.latest(c.ref())
		if !c.showsFinding(s) {
			return fmt.Errorf("the metrics are %v", s)
		}
		return nil
	})
	c.t.Logf("no_consumer in a scrape after %.0fs", time.Since(onset).Seconds())
	c.consume(succeed)
	c.resolve()
}

func stuckMessage(c *incident) {
	c.begin(poisoned)
	onset := c.startTraffic()
	c.publishNext(defaultKeys) // one of them waits behind the culprit
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: time.Minute, isExact: true,
		namesCulprit: true, namesMember: true, lastError: c.reported(errPoison)})
	c.skipCulprit()
	c.resolve()
}

func stuckKey(c *incident) {
	// Without a limit on the backoff, the fix could wait a minute for the next attempt.
	c.cli("update", fmt.Sprintf("--stuck-after %v --max-backoff 5s", stuckAfter))
	c.begin(c.untilFixed(poisoned))
	onset := c.startTraffic()
	c.publishNext(defaultKeys) // one of them waits behind the culprit
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: stuckAfter, isExact: true,
		namesCulprit: true, namesMember: true, lastError: c.reported(errPoison), summary: "A key"})
	c.resolve()
}

func hung(c *incident) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	if c.consumer == push {
		c.cli("update", "--ack-deadline 10m") // a request can hang only until then; see pushTimeout
	}
	var wasCanceled atomic.Bool
	c.begin(func(ctx context.Context, number int) error {
		err := c.blockAtCulprit(ctx, number)
		if err != nil {
			wasCanceled.Store(true)
		}
		return err
	})
	c.expect(c.startTraffic(), finding{cause: "hung", alarm: true, alert: alertStuck, after: stuckAfter, isExact: true,
		namesCulprit: !c.isGoogle(), blamesNobody: c.isGoogle(),
		namesMember: c.consumer != push}) // the node does not know where the endpoint runs it
	wasCanceled.Store(false)
	c.skipCulprit()
	if c.isNative() {
		c.eventually(10*time.Second+slack, func() error { // a heartbeat tells the client, within the session timeout
			if !wasCanceled.Load() {
				return errors.New("the skipped message's handler is not canceled")
			}
			return nil
		})
	}
	c.resolve()
}

// pushTimeout hangs with an ack deadline below stuck-after, as the defaults have it. The requests time out, so the
// message is stuck.
func pushTimeout(c *incident) {
	const ackDeadline = 3 * time.Second
	c.cli("update", fmt.Sprintf("--stuck-after %v --ack-deadline %v", stuckAfter, ackDeadline))
	c.begin(c.blockAtCulprit)
	onset := c.startTraffic()
	c.publishNext(defaultKeys) // one of them waits behind the culprit
	// The first timeout counts as a failure of the endpoint.
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: 2*ackDeadline + stuckAfter,
		namesCulprit: true, namesMember: true, lastError: "no response"})
	c.skipCulprit()
	c.resolve()
}

func (c *incident) startOutage() time.Time {
	c.begin(c.untilFixed(func(ctx context.Context, _ int) error { return fail(ctx, errOutage) }))
	return c.startTraffic()
}

func failing(c *incident) {
	c.cli("update", "--max-backoff 5s")
	onset := c.startOutage()
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: 10 * time.Second,
		isExact: true, namesMember: true, lastError: c.reported(errOutage)})
	c.watch(onset.Add(controlTime)) // its messages must not count as stuck
	c.resolve()
}

func openBreaker(c *incident) {
	c.addDeadLetters("--circuit-breaker")
	// The messages take turns, so all of them use their attempts before the first becomes a dead letter.
	want := finding{cause: "failing", alarm: true, alert: alertFailing, after: 20 * time.Second, namesMember: true,
		lastError: c.reported(errOutage), summary: "circuit breaker is open"}
	onset := c.startOutage()
	c.expect(onset, want)
	c.watch(onset.Add(controlTime)) // the wait for retries must not count against the consumer
	letters := c.deadLetters()
	if len(letters) != maxDeadLetters {
		c.t.Errorf("the dead letters are %v; want %d", letters, maxDeadLetters)
	}
	for _, number := range letters {
		c.giveUp(number)
	}
	c.resolve()
}

// overload publishes four times as fast as the consumer works. It returns the time after which the oldest message has
// waited for the guide's minute. Its own job, and one that held it up, do not count.
func (c *incident) overload(job time.Duration, handlers int) (onset time.Time, after time.Duration) {
	c.publishEvery(job/time.Duration(4*handlers), defaultKeys)
	return time.Now(), ((time.Minute + 2*job) * 4 / 3).Round(time.Second)
}

func tooSlow(c *incident) {
	const job = 4 * time.Second
	c.begin(c.untilFixed(takes(job)))
	onset, after := c.overload(job, c.handlers)
	c.expect(onset, finding{cause: "too_slow", alarm: true, alert: alertBehind, after: after, hasRates: true})
	c.resolve()
}

func limit(c *incident) {
	const job = 2 * time.Second
	c.handlers = 10 // as Python has; enough to catch up
	c.cli("update", "--limit 1")
	if c.consumer == push {
		c.cli("update", fmt.Sprint("--push-concurrency ", c.handlers))
	}
	c.begin(takes(job))
	onset, after := c.overload(job, 1)
	c.expect(onset, finding{cause: "limit", alarm: true, alert: alertBehind, after: after, hasRates: true,
		summary: "max_in_flight"})
	c.cli("update", "--limit 0")
	c.resolve()
}

// paused is no alarm in its first hour, unless the backlog may not wait that long.
func paused(c *incident) {
	c.cli("update", fmt.Sprint("--max-backlog-wait ", stuckAfter))
	c.begin(succeed)
	c.cli("pause", "")
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "paused", alarm: true, alert: alertPaused, after: stuckAfter, isExact: true})
	c.cli("update", "--max-backlog-wait 0")
	if count := c.handledCount() - 1; count > 0 {
		c.t.Errorf("%d messages were delivered during the pause", count)
	}
	c.cli("resume", "")
	c.resolve()
}

// deadLetter has a poison message that the closed breaker lets go to the dead letters.
func deadLetter(c *incident) {
	c.addDeadLetters("")
	c.begin(poisoned)
	// The rule looks for an increase between its steps, which are 15 seconds apart.
	for range 4 {
		c.awaitScrape(func(s scrape) bool { return s.value("diagnosis", "") == 1 })
	}
	c.want.alert = alertDeadLetters
	c.startTraffic()
	c.held = c.awaitScrape(func(s scrape) bool {
		_, _ = c.observe() // only for false alarms
		return s.value("dead_letters_total", "") == 1
	})
	c.giveUp(culprit)
	c.resolve()
	if got := c.deadLetters(); !slices.Equal(got, []int{culprit}) {
		c.t.Errorf("the dead letters are %v, want only %d", got, culprit)
	}
}

// The remaining cases are controls, which must never be an alarm.

// badJob keeps failing, but holds up no other message.
func badJob(c *incident) {
	c.begin(poisoned)
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "retrying", after: 10 * time.Second, namesCulprit: true})
	c.watch(onset.Add(controlTime))
	c.skipCulprit()
	c.resolve()
}

func idleConsumer(c *incident) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.begin(succeed)
	onset := time.Now()
	c.expect(onset, finding{cause: "ok"})
	c.watch(onset.Add(controlTime))
	c.publishNext(defaultKeys) // the quiet time must not count against them
	c.resolve()
}

// burstOfJobs gives the consumer a minute of jobs that are far shorter than stuck-after.
func burstOfJobs(c *incident) {
	const job = 500 * time.Millisecond
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.begin(takes(job))
	onset := time.Now()
	c.publishNext(c.handlers * int(time.Minute/job))
	c.expect(onset, finding{cause: "behind", after: 40 * time.Second})
	c.resolve()
}

func longJob(c *incident) {
	if c.consumer == push {
		c.cli("update", "--ack-deadline 10m")
	}
	c.begin(c.blockAtCulprit)
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "running", after: 10 * time.Second, namesCulprit: !c.isGoogle(),
		blamesNobody: c.isGoogle(), namesMember: c.consumer != push})
	c.watch(onset.Add(controlTime))
	c.resolve()
}

func nackDelay(c *incident) {
	var wasDelayed atomic.Bool
	c.begin(func(_ context.Context, number int) error {
		if number == culprit && !wasDelayed.Swap(true) {
			return delayError(controlTime)
		}
		return nil
	})
	want := finding{cause: "delayed", namesCulprit: true}
	switch c.consumer {
	case googlePython:
		// A nack of Pub/Sub has no delay. The subscription's retry policy sets it.
		c.cli("update", fmt.Sprintf("--min-backoff %v --max-backoff %v", controlTime, controlTime))
		want = finding{cause: "retrying", after: 10 * time.Second, namesCulprit: true}
	case push:
		// Retry-After counts as a failure of the endpoint, and stops all requests for up to a minute.
		want = finding{cause: "retrying", after: 10 * time.Second}
	}
	onset := c.startTraffic()
	c.expect(onset, want)
	c.isCatchingUp = c.consumer == push // when its requests resume, the other messages have waited for a minute
	c.watch(onset.Add(controlTime))
	c.resolve()
}
