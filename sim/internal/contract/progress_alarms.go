package contract

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file compares a diagnosis with the true state. Its times are those of the manual, and it asks for neither an
// alarm nor its absence within alarmSlack of them.

// The names of the invariants.
const (
	troubleIsAlarm   = "stopped or lost work is an alarm"
	healthyIsNoAlarm = "a healthy subscription has no alarm"
	causeIsTrue      = "a diagnosis names the true cause"
	blameIsTrue      = "a blamed message is the cause"
)

const (
	// alarmSlack covers a heartbeat, an ack, and the request for the diagnosis.
	alarmSlack    = 6 * time.Second
	outcomeWindow = 10 * time.Minute
	// earlierEnd is the age of the oldest outcomes that count as a minute ago.
	earlierEnd  = 110 * time.Second
	behindAfter = time.Minute
	rateWindow  = 40 * time.Second
	// fewMessages can fail or be dead-lettered without an alarm.
	fewMessages = 10
	// lostPercent is twice the share of dead letters that is an alarm.
	lostPercent = 10
)

// progressVerdict is what a diagnosis says.
type progressVerdict struct {
	Alarm bool
	Cause diagnosis.Cause
	// Blamed is the message that it calls the cause, or nil.
	Blamed       *progressMessage
	SuggestsSkip bool
	Text         string
}

// progressHistory has the times of all outcomes, one for each message.
type progressHistory struct {
	succeeded, failed, deadLettered []time.Duration
	advancedAt                      time.Duration // the last success, dead letter or skip
	publishedAt                     time.Duration // the last message
	attendedAt                      time.Duration // the last check that found a member or a call
	unattendedAt                    time.Duration // the last one that found no member
	wasBehindAt                     time.Duration // the last check that found an old message
	longCallEndedAt                 time.Duration // the last call that took about stuck_after or longer
}

func countBetween(times []time.Duration, from, to time.Duration) int {
	first, _ := slices.BinarySearch(times, from)
	end, _ := slices.BinarySearch(times, to)
	return end - first
}

func (m *progressMonitor) stuckAfter() time.Duration {
	return cmp.Or(m.cfg.Settings.StuckAfter, model.DefaultStuckAfter)
}

// recordEnd takes a call that has just ended.
func (m *progressMonitor) recordEnd(c *progressCall, outcome progressOutcome) {
	h, now := &m.history, m.cfg.Now()
	m.calls = slices.DeleteFunc(m.calls, func(other *progressCall) bool { return other == c })
	for _, msg := range c.messages {
		if now-c.began >= m.stuckAfter()-alarmSlack {
			h.longCallEndedAt = now
			msg.longCallEndedAt = now
		}
		if c.HasLostLock || m.mayHaveLostLock(c) {
			h.failed = append(h.failed, now)
		}
		switch outcome {
		case progressSucceeded:
			h.succeeded = append(h.succeeded, now)
			h.advancedAt = now
		case progressFailed:
			h.failed = append(h.failed, now)
		case progressInterrupted:
			if c.member.keeps { // it cannot start the call again, so the delivery has failed
				h.failed = append(h.failed, now)
			}
		}
	}
}

// mayHaveLostLock reports whether a call has outlasted the ack deadline, which only our clients are sure to extend.
func (m *progressMonitor) mayHaveLostLock(c *progressCall) bool {
	lock := m.cfg.Settings.AckDeadline
	return c.member.keeps && lock > 0 && m.cfg.Now()-c.began >= lock-alarmSlack
}

// judge checks a diagnosis that was just read.
func (m *progressMonitor) judge(v progressVerdict) {
	if trouble := cmp.Or(m.hungCall(), m.stoppedWork(), m.lostWork()); trouble != "" && !v.Alarm {
		m.cfg.Violate(troubleIsAlarm, "%s, but the diagnosis is no alarm: %s", trouble, v.Text)
	}
	if v.Alarm && m.isHealthy() {
		m.cfg.Violate(healthyIsNoAlarm, "no call fails or hangs, and no backlog grows, but the alarm says: %s", v.Text)
	}
	if truth := m.contradiction(v); truth != "" {
		m.cfg.Violate(causeIsTrue, "%s, but the diagnosis is %v: %s", truth, v.Cause, v.Text)
	}
	switch {
	case v.Blamed == nil && v.SuggestsSkip:
		m.cfg.Violate(blameIsTrue, "a skip is suggested without a known cause: %s", v.Text)
	case v.Blamed == nil:
	case v.Cause == diagnosis.Hung && !m.hasHung(v.Blamed):
		m.cfg.Violate(blameIsTrue, "no call of %v has taken long: %s", v.Blamed, v.Text)
	case v.Cause != diagnosis.Hung && !v.Blamed.IsBad:
		m.cfg.Violate(blameIsTrue, "%v is a good message: %s", v.Blamed, v.Text)
	}
}

// contradiction describes a state that demands or rules out a cause, unless the diagnosis agrees with it.
func (m *progressMonitor) contradiction(v progressVerdict) string {
	now, h := m.cfg.Now(), &m.history
	isAlarm := func(cause diagnosis.Cause) bool { return v.Alarm && v.Cause == cause }
	abandonedFor := min(now-h.attendedAt, m.oldestAge(), m.measuredFor())
	isBreakerOpen := m.inOutage() && m.outage.openSince != 0 && !m.isRecent(m.outage.openSince)
	switch {
	case m.isPaused() && now < m.pause.to-tick && v.Cause != diagnosis.Paused && !v.Alarm:
		return "delivery is paused"
	case v.Cause == diagnosis.Paused && m.measuredFor() > alarmSlack:
		return "delivery is not paused"
	case isBreakerOpen && m.measuredFor() > alarmSlack && !v.Alarm:
		return "an outage has opened the breaker"
	case len(h.failed) > 0: // then several causes can be true
	case abandonedFor > m.stuckAfter()+alarmSlack && !isAlarm(diagnosis.NoConsumer):
		return "all workers have left"
	case m.hungCall() != "" && !isAlarm(diagnosis.Hung):
		return m.hungCall()
	case isAlarm(diagnosis.Failing) && !m.hasOtherTrouble:
		return "no call has failed"
	}
	return ""
}

func (m *progressMonitor) isRecent(t time.Duration) bool { return t != 0 && m.cfg.Now()-t < alarmSlack }

func (m *progressMonitor) hasHung(msg *progressMessage) bool {
	isLong := func(c *progressCall) bool {
		return slices.Contains(c.messages, msg) && m.cfg.Now()-c.began >= m.stuckAfter()-alarmSlack
	}
	// The last report of a member that has crashed holds until its session ends.
	mayBeReported := msg.longCallEndedAt != 0 && m.cfg.Now() < m.healthyFrom+alarmSlack
	return mayBeReported || m.isRecent(msg.longCallEndedAt) || slices.ContainsFunc(m.calls, isLong)
}

// measuredFor returns how long neither a pause nor a failure of the cluster has interrupted the measurements.
func (m *progressMonitor) measuredFor() time.Duration {
	return m.cfg.Now() - max(m.healthyFrom, m.pause.to)
}

func (m *progressMonitor) oldestAge() (age time.Duration) {
	for msg := range m.Unsettled {
		age = max(age, m.cfg.Now()-msg.publishedAt)
	}
	return age
}

// longestWait leaves out the messages that are being retried, unless they are many good ones.
func (m *progressMonitor) longestWait() (wait time.Duration) {
	failingGood := 0
	for msg := range m.Unsettled {
		if msg.failures == 0 {
			wait = max(wait, m.cfg.Now()-msg.publishedAt)
		} else if !msg.IsBad {
			failingGood++
		}
	}
	if failingGood >= fewMessages {
		return m.oldestAge()
	}
	return wait
}

// hungCall describes a call that has been running for longer than the stated time, if there is any.
func (m *progressMonitor) hungCall() string {
	now := m.cfg.Now()
	for _, c := range m.calls {
		ranFor := min(now-c.began, m.measuredFor())
		isReported := !c.member.IsForeign && !c.member.hasLeft &&
			!slices.ContainsFunc(c.messages, (*progressMessage).isSettled)
		// A member reports only its oldest call, so the next one is known a heartbeat after that has ended.
		if isReported && !m.isRecent(m.history.longCallEndedAt) && ranFor > m.stuckAfter()+alarmSlack {
			return fmt.Sprintf("the call of %v has been running for %v", c.messages[0], rounded(now-c.began))
		}
	}
	return ""
}

// stoppedWork describes messages that have waited for longer than the stated time, if there are any.
func (m *progressMonitor) stoppedWork() string {
	stoppedFor := min(m.longestWait(), m.cfg.Now()-m.history.advancedAt, m.measuredFor())
	if stoppedFor > 2*m.stuckAfter()+alarmSlack {
		return fmt.Sprintf("messages have waited for %v while none was finished", rounded(stoppedFor))
	}
	return ""
}

// lostWork describes dead letters that have been a large share both lately and more than a minute ago.
func (m *progressMonitor) lostWork() string {
	h, now := &m.history, m.cfg.Now()
	// The broker counts in steps of ten seconds. So the letters come from the shortest time that it may cover, and the
	// successes from the longest.
	lettersIn := func(from, to time.Duration) int { return countBetween(h.deadLettered, now-from, now-to) }
	isLarge := func(letters int, from, to time.Duration) bool {
		return letters > 0 && 100*letters >= lostPercent*(letters+countBetween(h.succeeded, now-from, now-to))
	}
	const step = 10 * time.Second
	latest := lettersIn(rateWindow-step-alarmSlack, time.Second)
	earlier := lettersIn(earlierEnd-step-alarmSlack, time.Minute+step+time.Second)
	isLasting := isLarge(latest, rateWindow+alarmSlack, 0) && isLarge(earlier, earlierEnd+alarmSlack, time.Minute-step)
	isUninterrupted := max(m.healthyFrom, m.pause.to) == 0 || m.measuredFor() > earlierEnd+step
	if !isLasting || latest+earlier < fewMessages || !isUninterrupted {
		return ""
	}
	return fmt.Sprintf("%d messages were dead-lettered more than a minute ago, and %d lately", earlier, latest)
}

// isHealthy allows for long jobs, a backlog that drains, members that come and go, pauses, and a few dead letters.
func (m *progressMonitor) isHealthy() bool {
	h, now := &m.history, m.cfg.Now()
	if since := max(m.healthyFrom, h.unattendedAt); since != 0 && now < since+rateWindow {
		return false
	}
	isLong := func(c *progressCall) bool { return now-c.began >= m.stuckAfter()-alarmSlack || m.mayHaveLostLock(c) }
	if m.isRecent(h.longCallEndedAt) || slices.ContainsFunc(m.calls, isLong) {
		return false
	}
	if last := len(h.failed) - 1; last >= 0 {
		hasRecovered := len(h.succeeded) > 0 && h.succeeded[len(h.succeeded)-1] > h.failed[last]
		failures := countBetween(h.failed, now-outcomeWindow-alarmSlack, now+1)
		if !hasRecovered || m.isRecent(h.failed[last]) || failures >= fewMessages {
			return false
		}
	}
	for msg := range m.Unsettled {
		if msg.failures > 0 {
			return false
		}
	}
	isDraining := now-h.publishedAt > max(rateWindow, m.oldestAge()/2)+alarmSlack
	return isDraining || (m.oldestAge() < behindAfter-alarmSlack && !m.isRecent(h.wasBehindAt))
}
