//go:build integration

package incidenttest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// shareTime is the guide's time within which a share of failures is an alarm.
const shareTime = 2 * time.Minute

// outcomeIncidents once had the diagnosis `ok`, a false alarm, or the wrong culprit.
var outcomeIncidents = []incident{
	{name: "broken-worker", modes: []mode{ordered}, only: golang, play: brokenWorker},
	{name: "partial-outage", modes: []mode{shared}, only: golang, play: partialOutage},
	{name: "bad-tenant", modes: []mode{keyOrdered}, only: golang, play: badTenant},
	{name: "full-of-long-jobs", modes: []mode{shared}, only: python, play: fullOfLongJobs},
	{name: "acks-from-buffer", modes: []mode{shared}, only: python, play: acksFromBuffer},
	{name: "hung", modes: []mode{ordered, shared}, only: golang, play: hungBesideBuffer},
	{name: "hung", modes: []mode{ordered, shared}, only: typescript, play: hungBesideBuffer},
	{name: "endless-nack", modes: allModes, only: golang, play: endlessNack},
	{name: "endless-nack", modes: allModes, only: typescript, play: endlessNack},
}

// TestIntegrationOutcomes takes longer than TestIntegrationIncidents, because a share must last for over a minute.
func TestIntegrationOutcomes(t *testing.T) { playAll(t, outcomeIncidents, golang, typescript, python) }

// hungBesideBuffer has one handler, so the first messages of the other partitions only wait in the buffer.
func hungBesideBuffer(c *testCase) {
	c.handlers = 1
	hung(c)
}

func endlessNack(c *testCase) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.start(c.untilFixed(func(context.Context, int) error { return delayError(5 * time.Second) }))
	c.expect(c.startTraffic(), finding{cause: "delayed", alarm: true, alert: alertStuck,
		after: stuckAfter + 5*time.Second})
	c.finish()
}

// keepsDeadLetters returns a handler whose failed messages count as handled, because they may become dead letters.
func (c *testCase) keepsDeadLetters(handle handler) handler {
	c.cli("update", c.createDeadLetterTopic(c.t, c.topic.name+".dead"))
	return c.untilFixed(func(ctx context.Context, number int) error {
		c.markHandled(number)
		return handle(ctx, number)
	})
}

// brokenWorker has five workers for four partitions. The first keeps one of them, and fails every message.
func brokenWorker(c *testCase) {
	c.start(c.keepsDeadLetters(func(context.Context, int) error { return errOutage }))
	for i := range 4 {
		healthy := *c.subscription
		healthy.member = fmt.Sprint("worker-8", i)
		healthy.consume(c.recording(succeed))
	}
	eventually(c.t, patience, func() error {
		state, err := c.describe()
		ownsOne := func(m *tapedeckv1.MemberInfo) bool { return m.GetId() == memberName && len(m.GetPartitions()) == 1 }
		if err == nil && !slices.ContainsFunc(state.GetMembers(), ownsOne) {
			err = fmt.Errorf("the members are %v", state.GetMembers())
		}
		return err
	})
	onset := time.Now()
	c.keepPublishing(time.Second / 2)
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime, namesMember: true,
		lastError: errOutage.Error(), summary: "on member " + memberName + ", so its circuit breaker is open"})
	for _, m := range must(c.describe())(c.t).GetMembers() {
		if m.GetDiagnosis().GetAlarm() != (m.GetId() == memberName) {
			c.t.Errorf("the row of %s is {%v}", m.GetId(), m.GetDiagnosis())
		}
	}
	c.finish()
}

func partialOutage(c *testCase) {
	var calls atomic.Int64
	c.start(c.keepsDeadLetters(func(context.Context, int) error {
		if calls.Add(1)%10 == 0 {
			return nil
		}
		return errOutage
	}))
	c.expect(c.startTraffic(), finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime,
		lastError: errOutage.Error(), summary: "Some messages succeed"})
	c.finish()
}

// badTenant fails the messages of four of the keys.
func badTenant(c *testCase) {
	c.start(c.keepsDeadLetters(func(_ context.Context, number int) error {
		if number%8 == 5 {
			return errPoison
		}
		return nil
	}))
	onset := time.Now()
	c.keepPublishing(time.Second / 3)
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime,
		lastError: errPoison.Error(), summary: "were dead-lettered"})
	c.finish()
}

// The remaining cases are controls.

// watchMembers fails at an alarm or a stalled member until a time.
func (c *testCase) watchMembers(until time.Time) {
	for ; time.Now().Before(until); time.Sleep(time.Second) {
		state, _ := c.observe() // a describe can fail during an election
		scraped, _ := c.monitor.latest(c.ref)
		isStalled := func(m *tapedeckv1.MemberInfo) bool { return m.GetStalledFor() != nil }
		if slices.ContainsFunc(state.GetMembers(), isStalled) || scraped.value("stalled_members", "") > 0 {
			c.t.Fatalf("a member is stalled: %v", state.GetMembers())
		}
	}
	d := must(c.describe())(c.t).GetDiagnosis()
	c.t.Logf("%s: %s", causeOf(d), d.GetSummary())
	if strings.Contains(d.GetAdvice(), "subscription skip") {
		c.t.Errorf("the advice is %q", d.GetAdvice())
	}
	c.screenshot("healthy")
}

// acksFromBuffer gets all messages at once, and acks ten a second.
func acksFromBuffer(c *testCase) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.start(c.untilFixed(takes(time.Second)))
	c.topic.publish(900)
	c.watchMembers(time.Now().Add(controlTime))
	c.finish()
}

// fullOfLongJobs has more messages than the library's flow control admits, so it stops reading its stream.
func fullOfLongJobs(c *testCase) {
	c.start(func(ctx context.Context, _ int) error { return c.blockAtCulprit(ctx, culprit) })
	for range 15 {
		c.topic.publish(100)
		time.Sleep(time.Second / 5)
	}
	c.watchMembers(time.Now().Add(shareTime))
	c.finish()
}
