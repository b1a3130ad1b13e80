//go:build integration

package progresstest

import (
	"slices"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// outage fails every handler call for five minutes, while messages keep arriving.
func outage(c *testCase) {
	const (
		length         = 5 * time.Minute
		maxDeadLetters = 10
		maxPerSecond   = 5
		// rateWindow evens out the delays of a busy machine, which can bring paced calls together.
		rateWindow = 5 * time.Second
	)
	c.create(setup{partitions: 8, hasDeadLetters: true, hasBreaker: true})
	c.start(worker{})
	stopPublishing := c.keepPublishing(20)
	c.awaitHandled(40)

	c.setOutage(true)
	began := time.Now()
	openAt, held := c.awaitOpenBreaker()
	time.Sleep(time.Until(began.Add(length)))

	// Catching up would take CPU time from a case that is timed. The outage lasts until that has ended.
	release := c.reserveCPU(c.t, light, c.variant)
	defer release()
	stopPublishing()
	c.setOutage(false)
	recoveredAt := time.Now()
	c.await(recoveredAt.Add(patience), c.isAcked)
	catchUp := time.Since(recoveredAt)

	dead := len(c.deadLetters())
	lost := max(c.waiting()-dead, 0)
	failures := c.history.failures()
	slices.SortFunc(failures, func(x, y call) int { return x.start.Compare(y.start) })
	whileOpen := slices.DeleteFunc(slices.Clone(failures), func(f call) bool { return f.start.Before(openAt) })
	// The breaker paces deliveries. "Consumers also finish the messages that they had already received."
	// A failing call takes no time, so only the first window can have such calls.
	probes := whileOpen
	for left := held; left > 0 && len(probes) > 0 && probes[0].start.Sub(openAt) < rateWindow; left-- {
		probes = probes[1:]
	}
	peak, peakAt := mostCallsWithin(probes, rateWindow)
	perSecond := float64(peak) / rateWindow.Seconds()
	inOneSecond, _ := mostCallsWithin(probes, time.Second)
	c.measured(dead <= maxDeadLetters && perSecond <= maxPerSecond && lost == 0,
		"%d dead letters in %.0fs; %d calls until the breaker was open after %.1fs, with %d messages held; then %d "+
			"probes: up to %.1f/s over %v (%.0fs after the opening), and %d in one second; "+
			"%d messages wait %.1fs after the recovery",
		dead, recoveredAt.Sub(began).Seconds(), len(failures)-len(whileOpen), openAt.Sub(began).Seconds(), held,
		len(probes), perSecond, rateWindow, peakAt.Sub(openAt).Seconds(), inOneSecond, lost, catchUp.Seconds())
}

// awaitOpenBreaker returns when the breaker was first seen open, and how many messages were leased then.
func (c *testCase) awaitOpenBreaker() (openAt time.Time, held int) {
	var state *tapedeckv1.GetSubscriptionResponse
	isOpen := c.await(time.Now().Add(patience), func() bool {
		state, _ = c.describe() // it can fail during an election
		return state.GetBreaker().GetState() == tapedeckv1.BreakerState_BREAKER_STATE_OPEN
	})
	if !isOpen {
		c.t.Fatalf("the breaker has not opened in %v: %s", patience, c.diagnosis())
	}
	for _, partition := range state.GetPartitions() {
		held += int(partition.GetLeased())
	}
	return time.Now(), held
}

// mostCallsWithin returns the highest number of calls that started within a window, and when that window began.
// The calls are in the order of their starts.
func mostCallsWithin(calls []call, window time.Duration) (most int, from time.Time) {
	first := 0
	for last := range calls {
		for calls[last].start.Sub(calls[first].start) >= window {
			first++
		}
		if count := last - first + 1; count > most {
			most = count
			from = calls[first].start
		}
	}
	return most, from
}
