//go:build integration

package handlertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// shareTime is the guide's time within which a share of failures is an alarm.
const shareTime = 2 * time.Minute

// hungBesideBuffer has one handler, so the first messages of the other partitions only wait in the buffer.
func hungBesideBuffer(c *incident) {
	c.handlers = 1
	hung(c)
}

func endlessNack(c *incident) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.begin(c.untilFixed(func(context.Context, int) error { return delayError(5 * time.Second) }))
	c.expect(c.startTraffic(), finding{cause: "delayed", alarm: true, alert: alertStuck,
		after: stuckAfter + 5*time.Second})
	c.resolve()
}

// keepsDeadLetters returns a handler whose failed messages count as handled, because they may become dead letters.
func (c *incident) keepsDeadLetters(handle handler) handler {
	c.addDeadLetters("")
	return c.untilFixed(func(ctx context.Context, number int) error {
		c.giveUp(number)
		return handle(ctx, number)
	})
}

// brokenWorker has five workers for four partitions. The first keeps one of them, and fails every message.
func brokenWorker(c *incident) {
	broken := c.begin(c.keepsDeadLetters(func(context.Context, int) error { return errOutage }))
	for i := range 4 {
		c.start(settings{Member: fmt.Sprint("worker-8", i), Concurrency: c.handlers}, succeed)
	}
	c.eventually(patience, func() error {
		state, err := c.describe()
		ownsOne := func(m *tapedeckv1.MemberInfo) bool { return m.GetId() == memberName && len(m.GetPartitions()) == 1 }
		if err == nil && !slices.ContainsFunc(state.GetMembers(), ownsOne) {
			err = fmt.Errorf("the members are %v", state.GetMembers())
		}
		return err
	})
	onset := time.Now()
	c.publishEvery(time.Second/2, defaultKeys)
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime, namesMember: true,
		lastError: errOutage.Error(), summary: "on member " + memberName + ", so its circuit breaker is open"})
	for _, m := range must(c.describe())(c.t).GetMembers() {
		if m.GetDiagnosis().GetAlarm() != (m.GetId() == memberName) {
			c.t.Errorf("the row of %s is {%v}", m.GetId(), m.GetDiagnosis())
		}
	}
	c.stop(broken) // as advised; without a partition, it cannot show that it works again
	c.resolve()
}

func partialOutage(c *incident) {
	var calls atomic.Int64
	c.begin(c.keepsDeadLetters(func(context.Context, int) error {
		if calls.Add(1)%10 == 0 {
			return nil
		}
		return errOutage
	}))
	c.expect(c.startTraffic(), finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime,
		lastError: errOutage.Error(), summary: "Some messages succeed"})
	c.resolve()
}

// badTenant fails the messages of four of the keys.
func badTenant(c *incident) {
	c.begin(c.keepsDeadLetters(func(_ context.Context, number int) error {
		if number%8 == 5 {
			return errPoison
		}
		return nil
	}))
	onset := time.Now()
	c.publishEvery(time.Second/3, defaultKeys)
	c.expect(onset, finding{cause: "failing", alarm: true, alert: alertFailing, after: shareTime,
		lastError: errPoison.Error(), summary: "were dead-lettered"})
	c.resolve()
}

// The remaining cases are controls.

// watchMembers fails at an alarm or a stalled member until a time.
func (c *incident) watchMembers(until time.Time) {
	for ; time.Now().Before(until); time.Sleep(time.Second) {
		state, _ := c.observe() // a describe can fail during an election
		scraped, _ := c.monitor.latest(c.ref())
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
}

// acksFromBuffer gets all messages at once, and acks ten a second.
func acksFromBuffer(c *incident) {
	c.cli("update", fmt.Sprint("--stuck-after ", stuckAfter))
	c.begin(c.untilFixed(takes(time.Second)))
	c.publishNext(900)
	c.watchMembers(time.Now().Add(controlTime))
	c.resolve()
}

// fullOfLongJobs has more messages than the library's flow control admits, so it stops reading its stream.
func fullOfLongJobs(c *incident) {
	c.begin(func(ctx context.Context, _ int) error { return c.blockAtCulprit(ctx, culprit) })
	for range 15 {
		c.publishNext(100)
		time.Sleep(time.Second / 5)
	}
	c.watchMembers(time.Now().Add(shareTime))
	c.resolve()
}
