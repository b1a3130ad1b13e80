package contract

import (
	"math/bits"
	"slices"
	"time"
)

const (
	maxOutageLetters   = 10
	maxProbesPerSecond = 5
	// rememberedBatches is how many failed batches a consumer shrinks even without an attempt.
	rememberedBatches = 8
	// ackDelay is longer than a client collects acks.
	ackDelay = 200 * time.Millisecond
	// probeWindow is the time over which the rate of probes is measured.
	probeWindow = 4 * time.Second
)

// progressOutage is a time during which every call fails.
type progressOutage struct {
	isOn    bool
	number  int // of the latest one, from 1
	letters int // its dead letters
	// lastAckAt bounds the acks of the calls before it. Each of them allows ten more dead letters.
	lastAckAt time.Duration
	// openSince is when the breaker was first seen open during it; 0: not yet.
	openSince time.Duration
	probes    []time.Duration // their starts, within probeWindow
}

func (o *progressOutage) current() int {
	if !o.isOn {
		return 0
	}
	return o.number
}

// BeginOutage reports that every call fails from now on.
func (m *progressMonitor) BeginOutage() {
	m.outage = progressOutage{isOn: true, number: m.outage.number + 1, lastAckAt: m.lastAckAt}
}

// endOutage reports that only bad messages fail from now on.
func (m *progressMonitor) endOutage() { m.outage.isOn = false }

// inOutage reports whether every call fails.
func (m *progressMonitor) inOutage() bool { return m.outage.isOn }

// breakerIsOpen reports that the subscription shows an open breaker during an outage.
func (m *progressMonitor) breakerIsOpen() {
	if m.outage.openSince == 0 {
		m.outage.openSince = m.cfg.Now()
	}
}

// checkProbeRate ignores the calls for messages that were delivered before the breaker opened.
func (m *progressMonitor) checkProbeRate(c *progressCall) {
	o := &m.outage
	if !o.isOn || o.openSince == 0 || c.messages[0].receivedAt <= o.openSince {
		return
	}
	// A probe can wait in a buffer, so its time is that of its delivery.
	at := c.messages[0].receivedAt
	o.probes = slices.DeleteFunc(o.probes, func(t time.Duration) bool { return (at - t).Abs() >= probeWindow })
	o.probes = append(o.probes, at)
	if len(o.probes) > maxProbesPerSecond*int(probeWindow/time.Second) {
		m.cfg.Violate(outageContained, "the open breaker has made %d calls within %v, the last for %v at %s",
			len(o.probes), probeWindow, c.messages[0], c.member.ID)
	}
}

// checkFailedBatch charges a failed call with a good message to the bad one that has failed the fewest.
func (m *progressMonitor) checkFailedBatch(c *progressCall) {
	w := c.member
	hasGood := slices.ContainsFunc(c.messages, func(msg *progressMessage) bool { return !msg.IsBad })
	if !hasGood || m.outage.isOn || !m.batchesShrink() {
		return
	}
	// A batch shrinks with each attempt, and a breaker that is about to open counts none.
	if m.hasBreaker() && w.streak.calls > rememberedBatches {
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
	last := msg.lastFailure
	switch {
	case cause == "skipped":
	case cause == "circuit-breaker" && !m.hasSuccessor(msg):
		m.cfg.Violate(outageContained, "the breaker has dead-lettered %v, for which no message waits", msg)
	case last.outage != 0:
		m.chargeOutage(msg)
	case msg.IsBad, msg.IsExcused:
	case cause == "nacked" && msg.failures == 0:
		m.cfg.Violate(goodSurvives, "%v was dead-lettered as nacked, but no call of it has failed", msg)
	case cause == "nacked" && !m.hasOtherTrouble && len(m.members) > 1 && !m.isOrdered():
		m.cfg.Violate(goodSurvives, "%v was dead-lettered after %d failed calls, all at a broken member beside healthy ones",
			msg, msg.failures)
	case cause == "nacked" && last.messages > 1 && m.batchesShrink():
		m.cfg.Violate(goodSurvives, "%v was dead-lettered after %d failed calls, the last with %d messages", msg,
			msg.failures, last.messages)
	}
}

// hasSuccessor reports whether a later message must follow this one.
func (m *progressMonitor) hasSuccessor(msg *progressMessage) bool {
	later := m.logs[msg.Partition].messages[msg.Offset+1:]
	return msg.order != nil && slices.ContainsFunc(later,
		func(other *progressMessage) bool { return other.order == msg.order })
}

func (m *progressMonitor) chargeOutage(msg *progressMessage) {
	o := &m.outage
	if !m.hasBreaker() || msg.lastFailure.outage != o.number || msg.lastFailure.at < o.lastAckAt {
		return
	}
	o.letters++
	if o.letters > maxOutageLetters {
		m.cfg.Violate(outageContained, "%v is dead letter %d of one outage", msg, o.letters)
	}
}
