package contract

import (
	"fmt"
	"time"
)

// minAge keeps messages out of the rule for idle members that were only just published. Under light traffic, one
// member may get them all.
const minAge = 3 * time.Second

// unreadLease is how long the messages of a foreign member stay leased after it has exited.
const unreadLease = 10 * time.Second

// Check looks for work that waits beside an idle handler.
func (m *progressMonitor) Check() {
	now := m.cfg.Now()
	elapsed := now - m.checkedAt
	m.checkedAt = now
	if m.oldestAge() >= behindAfter-alarmSlack {
		m.history.wasBehindAt = now
	}
	if len(m.members) == 0 {
		m.history.unattendedAt = now
	}
	if len(m.members)+len(m.calls) > 0 {
		m.history.attendedAt = now
	}
	for _, w := range m.members {
		w.account()
	}
	waiting := m.startable()
	m.checkMessages(waiting, elapsed)
	for _, w := range m.members {
		m.checkMember(w, waiting)
		w.idleTime = 0
	}
}

// startable returns the messages that have a deadline, and restarts the clocks of the others.
func (m *progressMonitor) startable() []*progressMessage {
	now := m.cfg.Now()
	m.checks++
	isDelivering := now >= m.healthyFrom && !m.isPaused()
	var allowed []*progressMessage
	hasBacklog := false
	for msg := range m.Unsettled {
		hasBacklog = hasBacklog || (!msg.IsBad && msg.running == 0)
		isNext := true
		if o := msg.order; o != nil {
			isNext = o.seenAt != m.checks && o.running == 0
			o.seenAt = m.checks
		}
		if isDelivering && isNext && msg.running == 0 && now >= m.backoffEnd(msg) && !msg.isKept() {
			allowed = append(allowed, msg)
		} else {
			msg.waited = 0
		}
	}
	if isDelivering && hasBacklog {
		m.Coverage.Backlog++
	}
	return allowed
}

// backoffEnd returns the latest end of a message's backoff.
func (m *progressMonitor) backoffEnd(msg *progressMessage) time.Duration {
	if msg.failures == 0 {
		return 0
	}
	const maxDoublings = 20
	s := &m.cfg.Settings
	return msg.lastFailure.at + min(s.MinBackoff<<min(msg.failures-1, maxDoublings), s.MaxBackoff)
}

func (m *progressMonitor) checkMessages(waiting []*progressMessage, elapsed time.Duration) {
	if len(waiting) > 0 {
		m.Coverage.Startable++
	}
	for _, msg := range waiting {
		idlest := m.idlestFor(msg)
		if idlest == nil {
			continue
		}
		msg.waited += idlest.idleTime
		// The message may have become startable only at the end of its first interval.
		if msg.waited > maxWait+elapsed+batchAllowance(msg) {
			m.cfg.Violate(messageWaits, "%v has waited %v, now %s, beside an idle handler of %s", msg,
				rounded(msg.waited), whereabouts(msg), idlest.ID)
			return
		}
	}
}

// idlestFor returns the member with the most idle time among those that may take a message, or nil.
func (m *progressMonitor) idlestFor(msg *progressMessage) (idlest *progressMember) {
	for _, w := range m.members {
		isIdler := idlest == nil || w.idleTime > idlest.idleTime
		if isIdler && m.mayTake(w, msg) && !m.mayBePaced(w, msg) {
			idlest = w
		}
	}
	return idlest
}

func (m *progressMonitor) checkMember(w *progressMember, waiting []*progressMessage) {
	now := m.cfg.Now()
	var example *progressMessage
	for _, msg := range waiting {
		isOld := now-msg.publishedAt >= minAge
		// Each such message may wait that long, so members that exit one after another would add up.
		awaitsExpiry := msg.holder != nil && msg.holder.exitedAt != 0 && now-msg.holder.exitedAt < unreadLease
		if isOld && !awaitsExpiry && m.mayTake(w, msg) && (example == nil || batchAllowance(msg) < batchAllowance(example)) {
			example = msg
		}
	}
	if example == nil {
		w.starvedSince = now
		return
	}
	if idle := now - w.starvedSince; idle > maxWait+batchAllowance(example) {
		m.cfg.Violate(memberIdles, "%s has had no call for %v while messages were startable, such as %v, which was "+
			"published %v ago and is %s", w.ID, rounded(idle), example, rounded(now-example.publishedAt),
			whereabouts(example))
	}
}

func whereabouts(msg *progressMessage) string {
	if msg.holder == nil || msg.holder.hasLeft {
		return "at the broker"
	}
	return fmt.Sprintf("in the buffer of %s", msg.holder.ID)
}
