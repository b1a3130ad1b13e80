//go:build integration

package incidenttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// TestIntegrationIncidents runs every incident with every kind of consumer, all at once.
// It does not run beside the outage, because workers that lack CPU time really are too slow.
func TestIntegrationIncidents(t *testing.T) { playAll(t, incidents, golang, typescript, python, push) }

// startBrowser returns nil unless screenshots are wanted.
func startBrowser(t *testing.T) *process {
	if os.Getenv("SCREENSHOTS") == "" {
		return nil
	}
	const program = "web/node_modules/.cache/screenshots.mjs"
	output(t, "make", "-s", program)
	return startProcess(t, nil, "node", program)
}

func playAll(t *testing.T, list []incident, kinds ...string) {
	browser := startBrowser(t)
	s := startSite(t)
	m := startMonitor(t, s)
	var running sync.WaitGroup
	for turn, kind := range kinds {
		running.Go(func() {
			t.Run(kind, func(t *testing.T) { playIncidents(t, list, newConsumer(t, s, kind), turn, m, browser) })
		})
	}
	running.Go(func() { t.Run("lost-dead-letter", func(t *testing.T) { loseDeadLetter(t, s, browser) }) })
	running.Wait()
	m.checkAlerts(t)
}

func playIncidents(t *testing.T, list []incident, c *consumer, turn int, m *monitor, browser *process) {
	var running sync.WaitGroup
	for i, incident := range list {
		if incident.only != "" && incident.only != c.kind {
			continue
		}
		modes := slices.DeleteFunc(slices.Clone(incident.modes), func(m mode) bool { return !c.supports(m) })
		// A skip cancels a native client's handler in another way in each mode.
		if needsEveryMode := incident.name == "hung" && c.supports(ordered); !needsEveryMode {
			modes = []mode{modes[(i+turn)%len(modes)]}
		}
		for _, mode := range modes {
			name := fmt.Sprintf("%s-%s", incident.name, mode)
			running.Go(func() {
				time.Sleep(time.Duration(i) * time.Second) // spreads the load of the set-up
				t.Run(name, func(t *testing.T) {
					topic := c.createTopic(t, c.kind+"-"+name)
					incident.play(&testCase{subscription: c.subscribe(t, topic.name, "work", mode), topic: topic, monitor: m,
						browser: browser, handled: map[int]bool{}, stopPublishing: func() {}})
				})
			})
		}
	}
	running.Wait()
}

// testCase is one incident of one kind of consumer.
type testCase struct {
	*subscription
	topic   *topic
	monitor *monitor
	browser *process // nil without screenshots

	want           finding
	falseAlarms    []string // the causes that were reported already
	isCatchingUp   bool     // after an incident that has held messages up
	held           int      // see expectation
	stopPublishing func()
	isFixed        atomic.Bool // tells the handler that the incident is over

	mu      sync.Mutex
	handled map[int]bool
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

// start starts the consumer, and waits until it has handled message 0.
func (c *testCase) start(handle handler) (stop func()) {
	stop = c.consume(c.recording(func(ctx context.Context, number int) error {
		if number == 0 {
			return nil
		}
		return handle(ctx, number)
	}))
	c.topic.publish(1)
	c.awaitDrained()
	return stop
}

func (c *testCase) recording(handle handler) handler {
	return func(ctx context.Context, number int) error {
		err := handle(ctx, number)
		if err == nil {
			c.markHandled(number)
		}
		return err
	}
}

func (c *testCase) markHandled(number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handled[number] = true
}

func (c *testCase) handledCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.handled)
}

// keepPublishing publishes until the incident has cleared.
func (c *testCase) keepPublishing(interval time.Duration) {
	c.stopPublishing = c.topic.publishEvery(interval)
}

// observe describes the subscription, and fails at any alarm but the expected one.
func (c *testCase) observe() (*tapedeckv1.GetSubscriptionResponse, error) {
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

func (c *testCase) compare(d *tapedeckv1.Diagnosis) error {
	want := c.want
	isCulprit := d.GetPartition() == partitionOf(culprit) && d.GetOffset() == offsetOf(culprit)
	var problem string
	switch {
	case causeOf(d) != want.cause || d.GetAlarm() != want.alarm:
		problem = fmt.Sprintf("want the cause %s with alarm=%t", want.cause, want.alarm)
	case want.namesCulprit && !isCulprit:
		problem = fmt.Sprintf("want message %d/%d", partitionOf(culprit), offsetOf(culprit))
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
func (c *testCase) expect(onset time.Time, want finding) {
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
	c.screenshot(want.cause)
}

// awaitStated polls until try succeeds, which must happen at the time that the guide states.
func (c *testCase) awaitStated(onset time.Time, try func() error) {
	c.t.Helper()
	for {
		isLastTry := time.Now().After(c.monitor.deadline(onset, c.want.after))
		err := try()
		if err == nil {
			break
		}
		if isLastTry {
			c.screenshot("wrong")
			c.t.Fatalf("after %.0fs: %v", time.Since(onset).Seconds(), err)
		}
		time.Sleep(time.Second)
	}
	if took := time.Since(onset); c.want.isExact && took < c.want.after {
		c.t.Errorf("the alarm came after %v, but the guide states %v", took, c.want.after)
	}
}

func (c *testCase) showsFinding(s scrape) bool {
	label := fmt.Sprintf("cause=%q", c.want.cause)
	return s.value("diagnosis", label) == 1 && (s.value("alarm", label) == 1) == c.want.alarm
}

// awaitScrape returns the index of a future scrape that satisfies a condition.
func (c *testCase) awaitScrape(holds func(scrape) bool) (index int) {
	c.t.Helper()
	_, past := c.monitor.latest(c.ref)
	eventually(c.t, patience, func() error {
		var s scrape
		s, index = c.monitor.latest(c.ref)
		if index == past || !holds(s) {
			return fmt.Errorf("the metrics are %v", s)
		}
		return nil
	})
	return index
}

// watch fails at a false alarm until a time.
func (c *testCase) watch(until time.Time) {
	c.t.Helper()
	for ; time.Now().Before(until); time.Sleep(time.Second) {
		_, _ = c.observe() // a describe can fail during an election
	}
}

// awaitDrained waits until every message is handled and acknowledged, and the diagnosis is ok.
func (c *testCase) awaitDrained() {
	c.t.Helper()
	eventually(c.t, patience, func() error {
		state, err := c.observe()
		missing := c.topic.published() - c.handledCount()
		if err != nil || missing > 0 || state.GetLag() > 0 || causeOf(state.GetDiagnosis()) != "ok" {
			return errors.Join(err, fmt.Errorf("%d messages are not handled: {%v}", missing, state.GetDiagnosis()))
		}
		return nil
	})
}

// finish follows the remedy. The finding must clear while publishing goes on.
func (c *testCase) finish() {
	c.t.Helper()
	fixedAt := time.Now()
	c.isFixed.Store(true)
	c.isCatchingUp = c.want.alert != ""
	eventually(c.t, patience, func() error {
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
	c.monitor.expect(c.ref, expectation{alert: c.want.alert, held: c.held, last: last})
}

// screenshot can wait a minute for its turn, so it leaves out what would only repeat a page, or be over by then.
func (c *testCase) screenshot(cause string) {
	looksLikeGo := c.kind == typescript || (c.kind == python && cause != "healthy" && cause != "hung")
	if !looksLikeGo && cause != "ok" && cause != "behind" {
		saveScreenshot(c.t, c.browser, c.cluster.Nodes[0], c.ref, c.topic.name+"."+cause)
	}
}

// saveScreenshot saves a subscription's page and the console's first page, unless browser is nil.
func saveScreenshot(t *testing.T, browser *process, n *harness.Node, ref, name string) {
	if browser == nil {
		return
	}
	console, file := "http://"+n.Address+"/console/", filepath.Join(os.Getenv("SCREENSHOTS"), name)
	browser.command(t, console+"subscriptions/"+ref, file+".png")
	browser.command(t, console, file+".first-page.png")
}
