package contract

import (
	"math/bits"
	"slices"
	"time"
)

const (
	maxUnproven = 10
	// rememberedBatches is how many failed batches a consumer shrinks even without an attempt.
	rememberedBatches = 8
	// ackDelay is longer than a client collects acks.
	ackDelay = 200 * time.Millisecond
	// retryWindow is the time over which the rate of retries is measured.
	retryWindow = 4 * time.Second
	// maxBrokenRetries covers a handover, and a partition that has just moved twice.
	maxBrokenRetries = 20
)

// progressOutage is a time during which every call fails.
type progressOutage struct {
	isOn    bool
	number  int // of the latest one, from 1
	letters int // its unproven dead letters
	// countsFrom bounds the acks that can have refilled the budget.
	countsFrom time.Duration
	// openSince is when the breaker was first seen open during it; 0: not yet.
	openSince time.Duration
	// voidUntil is the end of the latest outage that has opened the breaker. No earlier failure can be proven.
	voidUntil time.Duration
	beganAt   time.Duration
}

// success describes a successful call.
type success struct {
	receivedAt time.Duration
	message    *progressMessage
}

// mayProve reports whether a success can be evidence against a message that has failed.
func (s *success) mayProve(msg *progressMessage, f *failure) bool {
	isLaterInBuffer := s.message.Partition == msg.Partition && s.message.Offset > msg.Offset &&
		s.receivedAt >= f.receivedAt
	return s.receivedAt > f.at || isLaterInBuffer
}

func (o *progressOutage) current() int {
	if !o.isOn {
		return 0
	}
	return o.number
}

// BeginOutage reports that every call fails from now on.
func (m *progressMonitor) BeginOutage() {
	now := m.cfg.Now()
	m.outage = progressOutage{isOn: true, number: m.outage.number + 1, voidUntil: m.outage.voidUntil, beganAt: now,
		countsFrom: m.outage.countsFrom}
}

// endOutage reports that only bad messages fail from now on.
func (m *progressMonitor) endOutage() {
	m.outage.isOn = false
	if m.outage.openSince != 0 {
		m.outage.voidUntil = m.cfg.Now()
	}
}

// inOutage reports whether every call fails.
func (m *progressMonitor) inOutage() bool { return m.outage.isOn }

// breakerIsOpen reports that the subscription shows an open breaker during an outage.
func (m *progressMonitor) breakerIsOpen() {
	if m.outage.openSince == 0 {
		m.outage.openSince = m.cfg.Now()
	}
}

// breakerMayClose reports that a skip is about to be sent.
func (m *progressMonitor) breakerMayClose() { m.outage.openSince = 0 }

func (m *progressMonitor) noteSuccess(w *progressMember, msg *progressMessage) {
	now, o := m.cfg.Now(), &m.outage
	w.failedCalls = 0
	if msg.holder == w && msg.receivedAt >= m.healthyFrom {
		w.succeededFrom = max(w.succeededFrom, msg.receivedAt-ackDelay)
	}
	m.successes = append(m.successes, success{receivedAt: msg.receivedAt, message: msg})
	if mayFollowLetter := len(m.givenUp) > 0 && m.givenUp[0] < msg.receivedAt+2*tick; mayFollowLetter {
		o.letters, o.openSince, o.countsFrom = 0, 0, now+ackDelay
	}
}

func (m *progressMonitor) noteFailure(c *progressCall, msg *progressMessage) {
	w := c.member
	msg.failures++
	msg.lastFailure = failure{at: m.cfg.Now(), receivedAt: msg.receivedAt, member: w, isBroken: w.isBroken,
		messages: len(c.messages), outage: m.outage.current()}
	if msg.evidence.at <= m.outage.voidUntil {
		msg.evidence = msg.lastFailure
	}
	msg.brokenFailures++
	if !w.isBroken {
		msg.brokenFailures = 0
	}
	mustMove := m.isOrdered() && m.hasBreaker() && !m.hasOtherTrouble && len(m.members) > 1
	if mustMove && msg.brokenFailures > int(m.cfg.Settings.MaxAttempts)+maxBrokenRetries {
		m.cfg.Violate(brokenContained, "%v has failed %d times in a row at the broken %s, beside healthy members", msg,
			msg.brokenFailures, w.ID)
	}
}

// checkRetryRate ignores the calls for messages that were delivered before the breaker opened.
func (m *progressMonitor) checkRetryRate(c *progressCall) {
	o, w, msg := &m.outage, c.member, c.messages[0]
	// A retry can wait in a buffer, so its time is that of its delivery.
	at := msg.receivedAt
	if !o.isOn || o.openSince == 0 || msg.failures == 0 || at <= max(o.openSince, m.healthyFrom) {
		return
	}
	w.retries = slices.DeleteFunc(w.retries, func(t time.Duration) bool { return (at - t).Abs() >= retryWindow })
	w.retries = append(w.retries, at)
	if len(w.retries) > int(retryWindow/time.Second)+1 {
		m.cfg.Violate(outageContained, "the open breaker has given %s %d retries within %v, the last of %v", w.ID,
			len(w.retries), retryWindow, msg)
	}
}

// checkFailedBatch charges a failed call with a good message to the bad one that has failed the fewest.
func (m *progressMonitor) checkFailedBatch(c *progressCall) {
	w := c.member
	hasGood := slices.ContainsFunc(c.messages, func(msg *progressMessage) bool { return !msg.IsBad })
	if !hasGood || m.outage.isOn || !m.batchesShrink() {
		return
	}
	// A batch shrinks with each attempt, and an open breaker counts none.
	if m.hasBreaker() && w.failedCalls > rememberedBatches {
		return
	}
	var bad *progressMessage
	for _, msg := range c.messages {
		// Each member knows only its own failures, and its batches grow again when retries succeed.
		if msg.batchMember != w || w.retrySucceededAt > msg.lastBatchAt {
			msg.batchMember = w
			msg.failedBatches = 0
		}
		msg.lastBatchAt = m.cfg.Now()
		if msg.IsBad && (bad == nil || msg.failedBatches < bad.failedBatches) {
			bad = msg
		}
	}
	if bad == nil {
		return // it began during an outage
	}
	bad.failedBatches++
	if limit := bits.Len(uint(w.MaxBatch)) + int(m.cfg.Settings.MaxAttempts); bad.failedBatches > limit {
		m.cfg.Violate(batchesShrink, "%v has failed %d batches of %s, the last with %d messages", bad, bad.failedBatches,
			w.ID, len(c.messages))
	}
}

// deadLetter reports a dead letter with its cause, as in the attribute tapedeck.dead-letter.cause.
func (m *progressMonitor) deadLetter(msg *progressMessage, cause string) {
	m.giveUp(msg)
	if cause == "nacked" {
		m.history.deadLettered = append(m.history.deadLettered, m.cfg.Now())
	}
	if cause == "skipped" {
		// It closes an open breaker, which allows another budget.
		m.outage.letters -= maxUnproven
		m.brokenLetters -= maxUnproven
		return
	}
	m.givenUp = append(m.givenUp, m.cfg.Now())
	last := msg.lastFailure
	switch {
	case last.outage != 0:
		m.chargeOutage(msg)
	case msg.IsBad, msg.WasReturned, cause != "nacked":
	case msg.failures == 0:
		m.cfg.Violate(goodSurvives, "%v was dead-lettered as nacked, but no call of it has failed", msg)
	case last.isBroken:
		m.brokenLetters++
		if m.hasBreaker() && !m.hasOtherTrouble && m.brokenLetters > maxUnproven {
			m.cfg.Violate(brokenContained, "%v is dead letter %d of the broken %s", msg, m.brokenLetters, last.member.ID)
		}
	case last.messages > 1 && m.batchesShrink():
		m.cfg.Violate(goodSurvives, "%v was dead-lettered after %d failed calls, the last with %d messages", msg,
			msg.failures, last.messages)
	}
}

// batchesShrink is false if the first attempt is also the last, because that has a full batch.
func (m *progressMonitor) batchesShrink() bool { return m.cfg.Settings.MaxAttempts != 1 }

func (m *progressMonitor) chargeOutage(msg *progressMessage) {
	o := &m.outage
	if !m.hasBreaker() || msg.lastFailure.outage != o.number || msg.lastFailure.at < o.countsFrom {
		return
	}
	mayBeProven := msg.evidence.at < o.beganAt || msg.crashes > 0 ||
		slices.ContainsFunc(m.successes, func(s success) bool { return s.mayProve(msg, &msg.evidence) })
	if mayBeProven {
		return
	}
	o.letters++
	if o.letters > maxUnproven {
		m.cfg.Violate(outageContained, "%v is unproven dead letter %d of one outage", msg, o.letters)
	}
}
