//go:build integration

package handlertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// memberName is the name of an incident's first consumer.
const memberName = "worker-7"

// incident is a case whose diagnosis, metrics and alerts must tell what is wrong.
type incident struct {
	*testCase
	handlers int // the number that run at once

	want         finding
	falseAlarms  []string    // the causes that were reported already
	isCatchingUp bool        // after an incident that has held messages up
	held         int         // see expectation
	isFixed      atomic.Bool // tells the handler that the incident is over
}

// withPushConcurrency gives an endpoint as many requests as an incident's other consumers have handlers.
func withPushConcurrency(r *tapedeckv1.CreateSubscriptionRequest) {
	if r.GetPush() != nil {
		r.Push.Concurrency = defaultPartitions
	}
}

// stage returns the case that plays an incident.
func stage(play func(*incident)) func(*testCase) {
	return func(c *testCase) {
		c.create(setup{adjust: withPushConcurrency})
		handlers := defaultPartitions
		if c.consumer == googlePython {
			handlers = 10 // the library's default
		}
		play(&incident{testCase: c, handlers: handlers})
	}
}

// finding is what a diagnosis must say.
type finding struct {
	cause string // as in the metrics
	alarm bool
	alert string
	// after is the time that the guide states. With isExact, the alarm must not come earlier either.
	after   time.Duration
	isExact bool

	namesCulprit, namesMember, hasRates bool
	// blamesNobody is for a client that does not say which messages its handlers are running.
	blamesNobody bool
	// lastError and summary are parts of those fields.
	lastError, summary string
}

func causeOf(d *tapedeckv1.Diagnosis) string {
	return strings.ToLower(strings.TrimPrefix(d.GetCause().String(), "DIAGNOSIS_CAUSE_"))
}

func (c *incident) consume(handle handler) *worker {
	return c.start(settings{Member: memberName, Concurrency: c.handlers}, handle)
}

// begin starts the consumer, and waits until it has handled message 0.
func (c *incident) begin(handle handler) *worker {
	w := c.consume(func(ctx context.Context, number int) error {
		if number == 0 {
			return nil
		}
		return handle(ctx, number)
	})
	c.publishNext(1)
	c.awaitDrained()
	return w
}

// observe describes the subscription, and fails at any alarm but the expected one.
func (c *incident) observe() (*tapedeckv1.GetSubscriptionResponse, error) {
	c.t.Helper()
	state, err := c.describe()
	d := state.GetDiagnosis()
	isExpected := c.want.alarm && causeOf(d) == c.want.cause
	// The guide: `blocked` is an alarm while "a partition ... is unavailable", which it is during an election.
	isElection := causeOf(d) == "blocked" && strings.Contains(d.GetSummary(), "is unavailable")
	// The guide: `too_slow` is an alarm if the oldest message has waited "and more messages were published than
	// acknowledged in that time". That holds for a moment after a remedy.
	isAftermath := c.isCatchingUp && causeOf(d) == "too_slow"
	if d.GetAlarm() && !isExpected && !isElection && !isAftermath && !slices.Contains(c.falseAlarms, causeOf(d)) {
		c.falseAlarms = append(c.falseAlarms, causeOf(d))
		c.t.Errorf("false alarm %s: %s", causeOf(d), d.GetSummary())
	}
	return state, err
}

func (c *incident) compare(d *tapedeckv1.Diagnosis) error {
	want := c.want
	partition, offset := c.positionOf(culprit)
	isCulprit := d.GetPartition() == partition && d.GetOffset() == offset
	var problem string
	switch {
	case causeOf(d) != want.cause || d.GetAlarm() != want.alarm:
		problem = fmt.Sprintf("want the cause %s with alarm=%t", want.cause, want.alarm)
	case want.namesCulprit && !isCulprit:
		problem = fmt.Sprintf("want message %d/%d", partition, offset)
	case want.blamesNobody && d.Offset != nil:
		problem = "want no message"
	case strings.Contains(d.GetAdvice(), "subscription skip") && (!isCulprit || !d.GetMessageIsCause()):
		problem = "want no skip of a message that is not known to be the cause"
	case want.namesMember && d.GetMember() == "":
		problem = "want a member"
	case !strings.Contains(d.GetLastError(), want.lastError) || !strings.Contains(d.GetSummary(), want.lastError):
		problem = fmt.Sprintf("want the error %q", want.lastError)
	case !strings.Contains(d.GetSummary(), want.summary):
		problem = fmt.Sprintf("want %q in the summary", want.summary)
	case want.hasRates && (d.GetAckRate() <= 0 || d.GetPublishRate() <= d.GetAckRate()):
		problem = "want a publish rate above a positive ack rate"
	case want.alarm && d.GetAdvice() == "":
		problem = "want advice"
	default:
		return nil
	}
	return fmt.Errorf("%s, got {%v}", problem, d)
}

// expect waits until the API and the metrics report an incident that began at onset.
func (c *incident) expect(onset time.Time, want finding) {
	c.t.Helper()
	c.want = want
	var state *tapedeckv1.GetSubscriptionResponse
	c.awaitStated(onset, func() (err error) {
		state, err = c.observe()
		if err != nil {
			return err
		}
		return c.compare(state.GetDiagnosis())
	})
	d := state.GetDiagnosis()
	c.t.Logf("%s after %.0fs (stated: %v): %s", want.cause, time.Since(onset).Seconds(), want.after, d.GetSummary())
	isNamed := func(m *tapedeckv1.MemberInfo) bool { return m.GetId() == d.GetMember() }
	// A push worker is a member only while it pulls.
	isListed := slices.ContainsFunc(state.GetMembers(), isNamed) || strings.HasPrefix(d.GetMember(), "push-n")
	if want.namesMember && !isListed {
		c.t.Errorf("the diagnosis names %q, but the members are %v", d.GetMember(), state.GetMembers())
	}
	c.held = c.awaitScrape(c.showsFinding)
}

// awaitStated polls until try succeeds, which must happen at the time that the guide states.
func (c *incident) awaitStated(onset time.Time, try func() error) {
	c.t.Helper()
	for {
		isLastTry := time.Now().After(c.monitor.deadline(onset, c.want.after))
		err := try()
		if err == nil {
			break
		}
		if isLastTry {
			c.t.Fatalf("after %.0fs: %v", time.Since(onset).Seconds(), err)
		}
		time.Sleep(time.Second)
	}
	if took := time.Since(onset); c.want.isExact && took < c.want.after {
		c.t.Errorf("the alarm came after %v, but the guide states %v", took, c.want.after)
	}
}

func (c *incident) showsFinding(s scrape) bool {
	label := fmt.Sprintf("cause=%q", c.want.cause)
	return s.value("diagnosis", label) == 1 && (s.value("alarm", label) == 1) == c.want.alarm
}

// awaitScrape returns the index of a future scrape that satisfies a condition.
func (c *incident) awaitScrape(holds func(scrape) bool) (index int) {
	c.t.Helper()
	_, past := c.monitor.latest(c.ref())
	c.eventually(patience, func() error {
		var s scrape
		s, index = c.monitor.latest(c.ref())
		if index == past || !holds(s) {
			return fmt.Errorf("the metrics are %v", s)
		}
		return nil
	})
	return index
}

// watch fails at a false alarm until a time.
func (c *incident) watch(until time.Time) {
	c.t.Helper()
	for ; time.Now().Before(until); time.Sleep(time.Second) {
		_, _ = c.observe() // a describe can fail during an election
	}
}

// awaitDrained waits until every message is handled and acknowledged, and the diagnosis is ok.
func (c *incident) awaitDrained() {
	c.t.Helper()
	c.eventually(patience, func() error {
		state, err := c.observe()
		missing := c.waiting()
		if err != nil || missing > 0 || state.GetLag() > 0 || causeOf(state.GetDiagnosis()) != "ok" {
			return errors.Join(err, fmt.Errorf("%d messages are not handled: {%v}", missing, state.GetDiagnosis()))
		}
		return nil
	})
}

// resolve follows the remedy. The finding must clear while publishing goes on.
func (c *incident) resolve() {
	c.t.Helper()
	fixedAt := time.Now()
	c.isFixed.Store(true)
	c.isCatchingUp = c.want.alert != ""
	c.eventually(patience, func() error {
		state, err := c.observe()
		if d := state.GetDiagnosis(); err != nil || causeOf(d) != "ok" {
			return errors.Join(err, fmt.Errorf("the diagnosis is still {%v}", d))
		}
		return nil
	})
	c.t.Logf("ok %.0fs after the remedy", time.Since(fixedAt).Seconds())
	c.want.alarm = false // it must not return
	c.isCatchingUp = false
	c.stopPublishing()
	c.awaitDrained()
	last := c.awaitScrape(func(s scrape) bool { return s.value("diagnosis", `cause="ok"`) == 1 })
	c.monitor.expect(c.ref(), expectation{alert: c.want.alert, held: c.held, last: last})
	c.finish()
}
