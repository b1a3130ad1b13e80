//go:build integration

package incidenttest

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

	allModes = []mode{ordered, shared, keyOrdered}
)

type incident struct {
	name  string
	modes []mode
	only  string // a kind of consumer
	play  func(*testCase)
}

// incidents start in this order, so the long ones come first. The kinds of consumer take turns at the modes.
var incidents = []incident{
	{name: "limit", modes: []mode{shared, keyOrdered}, play: limit},
	{name: "too-slow", modes: allModes, play: tooSlow},
	{name: "long-job", modes: allModes, play: longJob},
	{name: "nack-delay", modes: allModes, play: nackDelay},
	{name: "idle", modes: allModes, play: idle},
	{name: "no-consumer", modes: allModes, play: noConsumer},
	{name: "stuck-message", modes: []mode{ordered, keyOrdered}, play: stuckMessage},
	{name: "bad-job", modes: []mode{shared}, play: badJob},
	{name: "never-used", modes: []mode{ordered}, only: golang, play: neverUsed},
	{name: "burst", modes: allModes, play: burst},
	{name: "stuck-key", modes: []mode{keyOrdered}, play: stuckKey},
	{name: "hung", modes: allModes, play: hung},
	{name: "timeout", modes: []mode{keyOrdered}, only: push, play: pushTimeout},
	{name: "failing", modes: allModes, play: failing},
	{name: "breaker", modes: allModes, play: openBreaker},
	{name: "paused", modes: allModes, play: paused},
	{name: "dead-letter", modes: allModes, play: deadLetter},
}

func succeed(context.Context, int) error { return nil }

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
func (c *testCase) untilFixed(handle handler) handler {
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
func (c *testCase) blockAtCulprit(ctx context.Context, number int) error {
	for number == culprit && !c.isFixed.Load() {
		if !harness.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}

// startTraffic publishes a message for each key, and then one a second. It returns the time of the first.
func (c *testCase) startTraffic() time.Time {
	onset := time.Now()
	c.topic.publish(keys)
	c.keepPublishing(time.Second)
	return onset
}

// reported returns the error that the diagnosis must quote. The guide: "Pub/Sub clients cannot send errors."
func (c *testCase) reported(err error) string {
	if c.kind == python {
		return ""
	}
	return err.Error()
}

func (c *testCase) skipCulprit() {
	c.cli("skip", fmt.Sprintf("%d/%d --discard", partitionOf(culprit), offsetOf(culprit)))
	c.markHandled(culprit)
}

func noConsumer(c *testCase) {
	stop := c.start(succeed)
	stop()
	want := finding{cause: "no_consumer", alarm: true, alert: alertBehind, after: time.Minute, isExact: true}
	if c.kind == push {
		// The node is the consumer, and it finds the endpoint gone.
		want = finding{cause: "failing", alarm: true, alert: alertFailing, after: 10 * time.Second, lastError: "refused"}
	}
	c.expect(c.startTraffic(), want)
	c.consume(c.recording(succeed))
	c.finish()
}

// neverUsed checks that scrapes alone find a subscription that nobody has consumed or described.
func neverUsed(c *testCase) {
	c.want = finding{cause: "no_consumer", alarm: true, alert: alertBehind, after: time.Minute, isExact: true}
	onset := time.Now()
	c.topic.publish(keys)
	c.awaitStated(onset, func() error {
		var s scrape
		s, c.held = c.monitor.latest(c.ref)
		if !c.showsFinding(s) {
			return fmt.Errorf("the metrics are %v", s)
		}
		return nil
	})
	c.t.Logf("no_consumer in a scrape after %.0fs", time.Since(onset).Seconds())
	c.consume(c.recording(succeed))
	c.finish()
}

func stuckMessage(c *testCase) {
	c.start(poisoned)
	onset := c.startTraffic()
	c.topic.publish(keys) // one of them waits behind the culprit
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: time.Minute, isExact: true,
		namesCulprit: true, namesMember: true, lastError: c.reported(errPoison)})
	c.skipCulprit()
	c.finish()
}

func stuckKey(c *testCase) {
	// Without a limit on the backoff, the fix could wait a minute for the next attempt.
	c.cli("update", fmt.Sprintf("--stuck-after %v --max-backoff 5s", stuckAfter))
	c.start(c.untilFixed(poisoned))
	onset := c.startTraffic()
	c.topic.publish(keys) // one of them waits behind the culprit
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: stuckAfter, isExact: true,
		namesCulprit: true, namesMember: true, lastError: c.reported(errPoison), summary: "A key"})
	c.finish()
}

func hung(c *testCase) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	if c.kind == push {
		c.cli("update", "--ack-deadline 10m") // a request can hang only until then; see pushTimeout
	}
	var wasCanceled atomic.Bool
	c.start(func(ctx context.Context, number int) error {
		err := c.blockAtCulprit(ctx, number)
		if err != nil {
			wasCanceled.Store(true)
		}
		return err
	})
	c.expect(c.startTraffic(), finding{cause: "hung", alarm: true, alert: alertStuck, after: stuckAfter, isExact: true,
		namesCulprit: c.kind != python, blamesNobody: c.kind == python,
		namesMember: c.kind != push}) // the node does not know where the endpoint runs it
	wasCanceled.Store(false)
	c.skipCulprit()
	if c.kind == golang || c.kind == typescript {
		eventually(c.t, 10*time.Second+slack, func() error { // a heartbeat tells the client, within the session timeout
			if !wasCanceled.Load() {
				return errors.New("the skipped message's handler is not canceled")
			}
			return nil
		})
	}
	c.finish()
}

// pushTimeout hangs with an ack deadline below stuck-after, as the defaults have it. The requests time out, so the
// message is stuck.
func pushTimeout(c *testCase) {
	const ackDeadline = 3 * time.Second
	c.cli("update", fmt.Sprintf("--stuck-after %v --ack-deadline %v", stuckAfter, ackDeadline))
	c.start(c.blockAtCulprit)
	onset := c.startTraffic()
	c.topic.publish(keys) // one of them waits behind the culprit
	// The first timeout counts as a failure of the endpoint.
	c.expect(onset, finding{cause: "stuck", alarm: true, alert: alertStuck, after: 2*ackDeadline + stuckAfter,
		namesCulprit: true, namesMember: true, lastError: "no response"})
	c.skipCulprit()
	c.finish()
}

func (c *testCase) startOutage() time.Time {
	c.start(c.untilFixed(func(ctx context.Context, _ int) error { return fail(ctx, errOutage) }))
	return c.startTraffic()
}

func failing(c *testCase) {
	c.cli("update", "--max-backoff 5s")
	onset := c.startOutage()
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: 10 * time.Second,
		isExact: true, namesMember: true, lastError: c.reported(errOutage)})
	c.watch(onset.Add(controlTime)) // its messages must not count as stuck
	c.finish()
}

func openBreaker(c *testCase) {
	dead := c.topic.name + ".dead"
	c.cli("update", c.createDeadLetterTopic(c.t, dead)+" --circuit-breaker")
	// The messages take turns, so all of them use their attempts before the first becomes a dead letter.
	want := finding{cause: "failing", alarm: true, alert: alertFailing, after: 20 * time.Second, namesMember: true,
		lastError: c.reported(errOutage), summary: "circuit breaker is open"}
	onset := c.startOutage()
	c.expect(onset, want)
	c.watch(onset.Add(controlTime)) // the wait for retries must not count against the consumer
	letters := c.deadLetters(c.t, dead)
	if len(letters) != maxDeadLetters {
		c.t.Errorf("the dead letters are %v; want %d", letters, maxDeadLetters)
	}
	for _, number := range letters {
		c.markHandled(number)
	}
	c.finish()
}

// overload publishes four times as fast as the consumer works. It returns the time after which the oldest message has
// waited for the guide's minute. Its own job, and one that held it up, do not count.
func (c *testCase) overload(job time.Duration, handlers int) (onset time.Time, after time.Duration) {
	c.keepPublishing(job / time.Duration(4*handlers))
	return time.Now(), ((time.Minute + 2*job) * 4 / 3).Round(time.Second)
}

func tooSlow(c *testCase) {
	const job = 4 * time.Second
	c.start(c.untilFixed(takes(job)))
	onset, after := c.overload(job, c.concurrency)
	c.expect(onset, finding{cause: "too_slow", alarm: true, alert: alertBehind, after: after, hasRates: true})
	c.finish()
}

func limit(c *testCase) {
	const job = 2 * time.Second
	c.handlers = 10 // as Python has; enough to catch up
	c.cli("update", "--limit 1")
	if c.kind == push {
		c.cli("update", fmt.Sprint("--push-concurrency ", c.handlers))
	}
	c.start(takes(job))
	onset, after := c.overload(job, 1)
	c.expect(onset, finding{cause: "limit", alarm: true, alert: alertBehind, after: after, hasRates: true,
		summary: "max_in_flight"})
	c.cli("update", "--limit 0")
	c.finish()
}

// paused is no alarm in its first hour, unless the backlog may not wait that long.
func paused(c *testCase) {
	c.cli("update", fmt.Sprint("--max-backlog-wait ", stuckAfter))
	c.start(succeed)
	c.cli("pause", "")
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "paused", alarm: true, alert: alertPaused, after: stuckAfter, isExact: true})
	c.cli("update", "--max-backlog-wait 0")
	if count := c.handledCount() - 1; count > 0 {
		c.t.Errorf("%d messages were delivered during the pause", count)
	}
	c.cli("resume", "")
	c.finish()
}

// deadLetter has a poison message that the closed breaker lets go to the dead letters.
func deadLetter(c *testCase) {
	name := c.topic.name + ".dead"
	c.cli("update", c.createDeadLetterTopic(c.t, name))
	c.start(poisoned)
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
	c.markHandled(culprit)
	c.finish()
	if got := c.deadLetters(c.t, name); !slices.Equal(got, []int{culprit}) {
		c.t.Errorf("the dead letters are %v, want only %d", got, culprit)
	}
}

// The remaining cases are controls, which must never be an alarm.

// badJob keeps failing, but holds up no other message.
func badJob(c *testCase) {
	c.start(poisoned)
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "retrying", after: 10 * time.Second, namesCulprit: true})
	c.watch(onset.Add(controlTime))
	c.skipCulprit()
	c.finish()
}

func idle(c *testCase) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.start(succeed)
	onset := time.Now()
	c.expect(onset, finding{cause: "ok"})
	c.watch(onset.Add(controlTime))
	c.topic.publish(keys) // the quiet time must not count against them
	c.finish()
}

// burst gives the consumer a minute of jobs that are far shorter than stuck-after.
func burst(c *testCase) {
	const job = 500 * time.Millisecond
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.start(takes(job))
	onset := time.Now()
	c.topic.publish(c.concurrency * int(time.Minute/job))
	c.expect(onset, finding{cause: "behind", after: 40 * time.Second})
	c.finish()
}

func longJob(c *testCase) {
	if c.kind == push {
		c.cli("update", "--ack-deadline 10m")
	}
	c.start(c.blockAtCulprit)
	onset := c.startTraffic()
	c.expect(onset, finding{cause: "running", after: 10 * time.Second, namesCulprit: c.kind != python,
		blamesNobody: c.kind == python, namesMember: c.kind != push})
	c.watch(onset.Add(controlTime))
	c.finish()
}

func nackDelay(c *testCase) {
	var wasDelayed atomic.Bool
	c.start(func(_ context.Context, number int) error {
		if number == culprit && !wasDelayed.Swap(true) {
			return delayError(controlTime)
		}
		return nil
	})
	want := finding{cause: "delayed", namesCulprit: true}
	switch c.kind {
	case python:
		// A nack of Pub/Sub has no delay. The subscription's retry policy sets it.
		c.cli("update", fmt.Sprintf("--min-backoff %v --max-backoff %v", controlTime, controlTime))
		want = finding{cause: "retrying", after: 10 * time.Second, namesCulprit: true}
	case push:
		// Retry-After counts as a failure of the endpoint, and stops all requests for up to a minute.
		want = finding{cause: "retrying", after: 10 * time.Second}
	}
	onset := c.startTraffic()
	c.expect(onset, want)
	c.isCatchingUp = c.kind == push // when its requests resume, the other messages have waited for a minute
	c.watch(onset.Add(controlTime))
	c.finish()
}
