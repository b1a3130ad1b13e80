package contract

import (
	"slices"
	"time"
)

// The code in progress*.go checks that one subscription's work gets done. It compares the messages in the log with the
// calls of the handlers, and never asks the coordinator what is deliverable. It knows no client library.
//
// A message is startable if order, backoff and a pause allow a handler to start it. While the cluster is healthy:
//
//   - A startable message does not wait maxWait beside a member with an idle handler that may take it. A busy
//     member's buffer is no excuse.
//   - A member is not idle for maxWait while there are startable messages, even if each of them waits only briefly.
//   - With a circuit breaker, both rules apply only to messages that would succeed, and allow maxWaitWithBreaker.
//   - No handler starts later than maxPauseDelay after a pause.
//   - A bad message fails only a few batches, and takes no good message to the dead letters.
//   - In shared mode, one broken member does not use up the attempts of a message.
//   - With a circuit breaker, an outage dead-letters at most ten messages. An open breaker makes at most five calls a
//     second, and dead-letters only a message for which another one waits.
//
// exceptions.go has the cases in which a message may wait longer.
//
// Judge compares a diagnosis with the same state: work that has stopped or is being lost is an alarm, a healthy
// subscription has none, and a message that is blamed is the cause.
//
// The caller must:
//
//  1. Report each message with Publish, before a member can receive it, and its end with giveUp or deadLetter.
//  2. Report what each member receives, drops, starts and ends.
//  3. Report pauses, outages and failures of the cluster.
//  4. Call Check about once a second.
//  5. Keep the backlog below the subscription's limits. The monitor does not model them.

// This file has the exceptions of the guarantee, apart from Monitor.unhealthyUntil. DESIGN.md states each.

// mayTake reports whether an idle handler of a member may take a startable message.
func (m *progressMonitor) mayTake(w *progressMember, msg *progressMessage) bool {
	if m.isOrdered() {
		owner := m.cfg.Owner(msg.Partition)
		isOwned := slices.ContainsFunc(m.members, func(other *progressMember) bool { return other.ID == owner })
		return owner == w.ID || !isOwned
	}
	// Retries wait for a member that is not failing, if there is one. A foreign one that is stopping can look full.
	isHealthy := func(other *progressMember) bool {
		return !other.isFailing() || (len(other.calls) > 0 && other.streak.counted < failingAfter)
	}
	hasHealthy := slices.ContainsFunc(m.members, isHealthy) || slices.ContainsFunc(m.stopping, isHealthy)
	limit := int(m.cfg.Settings.MaxAttempts)
	attempts := max(msg.failures+msg.crashes, msg.Attempt)
	isLastAttempt := limit > 0 && attempts+1 >= limit
	yieldsRetry := w.isFailing() && hasHealthy && (isLastAttempt || !w.streak.hasEnded(m.cfg.Now()))
	if w.isBroken || (attempts > 0 && yieldsRetry) {
		return false
	}
	if isLastAttempt && attempts > 0 && w.isFailing() && m.hasOtherSucceededLately(w) {
		return false
	}
	// A member without a success may be a broken one that has restarted. A failover forgets the successes.
	isUnproven := w.succeededAt <= m.healthyFrom && len(w.calls) == 0
	if isLastAttempt && attempts > 0 && isUnproven && len(m.members)+len(m.stopping) > 1 {
		return false
	}
	// One of Google's subscribers that has a call may be stopping, and would nack it.
	if isLastAttempt && limit > 1 && w.IsForeign && len(w.calls) > 0 {
		return false
	}
	// After a crash, a last attempt goes to a member that holds nothing, and that member gets nothing else meanwhile.
	// This is the limit "isolation".
	if m.hasCrashed && m.cfg.Settings.MaxAttempts > 0 && len(w.calls) > 0 {
		return false
	}
	// With key order, a batch consumer runs one call per partition. While it fails, retries of the busy partitions can
	// fill its buffer; it is not healthy then.
	if w.MaxBatch > 0 && m.cfg.Settings.KeyOrdered {
		return !w.isFailing() && !slices.ContainsFunc(w.calls, func(c *progressCall) bool {
			return slices.ContainsFunc(c.messages,
				func(running *progressMessage) bool { return running.Partition == msg.Partition })
		})
	}
	return true
}

// hasOtherSucceededLately reports whether a working member may be about to return.
func (m *progressMonitor) hasOtherSucceededLately(w *progressMember) bool {
	const returnTime = time.Minute
	return m.lastAckAt > w.succeededAt+ackDelay && m.cfg.Now() < m.lastAckAt+returnTime
}

// failingAfter is the number of failed deliveries in a row after which a member is not healthy.
const failingAfter = 3

func (w *progressMember) isFailing() bool { return w.streak.failures >= failingAfter }

// failureStreak describes a member's latest deliveries that have failed.
type failureStreak struct {
	failures, calls int
	// counted is the part of failures that the broker certainly counts. Others may have failed a message before, and
	// the ack of an earlier call can follow a nack.
	counted         int
	firstReceivedAt time.Duration
	lastFailedAt    time.Duration
	slowest         time.Duration // from a delivery to its failure
	// resumedAt is the start of the first call whose message arrived after the last failure; 0: there is none.
	resumedAt time.Duration
}

func (s *failureStreak) fail(now, succeededAt time.Duration, msg *progressMessage) {
	if s.failures == 0 {
		s.firstReceivedAt = msg.receivedAt
	}
	s.failures++
	if msg.failures <= 2 && now > succeededAt+ackDelay {
		s.counted++
	}
	s.lastFailedAt = now
	s.slowest = max(s.slowest, now-msg.receivedAt)
	s.resumedAt = 0
}

func (s *failureStreak) succeed(msg *progressMessage, healthyFrom time.Duration) {
	switch {
	case msg.receivedAt < s.firstReceivedAt:
	case msg.receivedAt < healthyFrom:
		// A new leader counts failures only from the member's first pull on, so this job may be older than all of those.
		s.counted = 0
	default:
		*s = failureStreak{}
	}
}

func (s *failureStreak) start(now time.Duration, msg *progressMessage) {
	if s.resumedAt == 0 && msg.receivedAt > s.lastFailedAt+ackDelay {
		s.resumedAt = now
	}
}

// hasEnded reports whether a later call has run for twice as long as any failure took.
func (s *failureStreak) hasEnded(now time.Duration) bool {
	return s.resumedAt != 0 && now-s.resumedAt > 2*(s.slowest+ackDelay)
}

// batchAllowance returns the time for which a batch consumer may hold a message for its next batch.
func batchAllowance(msg *progressMessage) time.Duration {
	if msg.holder == nil || msg.holder.MaxBatch == 0 {
		return 0
	}
	return 2 * msg.holder.longestCall
}

// probeAllowance returns the time that a probe's handler may take. The breaker stays open meanwhile.
func (m *progressMonitor) probeAllowance() (longest time.Duration) {
	if m.failedCalls == 0 {
		return 0
	}
	for _, w := range m.members {
		if len(w.calls) > 0 {
			longest = max(longest, m.cfg.Now()-w.calls[0].began)
		}
	}
	return max(longest, m.longestCall)
}

// batchesShrink is false if the first attempt is also the last, because that has a full batch.
func (m *progressMonitor) batchesShrink() bool { return m.cfg.Settings.MaxAttempts != 1 }

// isKept reports whether a member that gives nothing back has the message or its key.
func (m *progressMessage) isKept() bool {
	if m.holder != nil && m.holder.keeps {
		return true
	}
	return m.order != nil && slices.ContainsFunc(m.order.buffered, func(b buffered) bool { return b.member.keeps })
}

// withoutExceptions removes the startable messages that have no deadline, and restarts their clocks.
func (m *progressMonitor) withoutExceptions(startable []*progressMessage) []*progressMessage {
	pools := probePoolsOf(startable)
	pools.minGoodShare = m.minGoodShareOfUntried()
	return slices.DeleteFunc(startable, func(msg *progressMessage) bool {
		mayLookLikeOutage := m.outage.isOn || msg.IsBad || pools.hide(msg)
		isExcepted := msg.isKept() || (m.hasBreaker() && mayLookLikeOutage)
		if isExcepted {
			msg.waited = 0
		}
		return isExcepted
	})
}

// These are the numbers of messages of which one must be good, for samples to find it in time. Good untried messages
// lie together, behind a burst or between two. Good failed ones are scattered, so evenly spread samples can miss them.
const (
	minGoodShareAtFullRate = 50
	minGoodShareOfFailed   = 10
)

// minGoodShareOfUntried is lower with slow handlers, because a member runs one probe at a time.
func (m *progressMonitor) minGoodShareOfUntried() int {
	const fullRateInterval = time.Second / 4
	interval := max(fullRateInterval, m.longestCall/time.Duration(max(1, len(m.members))))
	return max(1, int(minGoodShareAtFullRate*fullRateInterval/interval))
}

// probePools counts the messages from which an open breaker takes its probes.
type probePools struct {
	untried, failed pool
	newestUntried   *progressMessage
	minGoodShare    int // of the untried ones
}

type pool struct{ good, bad int }

func (p *pool) add(msg *progressMessage) {
	if msg.IsBad {
		p.bad++
	} else {
		p.good++
	}
}

func (p *pool) hasFewerGoodThanOneIn(n int) bool { return p.good*n < p.good+p.bad }

func probePoolsOf(startable []*progressMessage) (p probePools) {
	for _, msg := range startable {
		if msg.failures > 0 {
			p.failed.add(msg)
			continue
		}
		p.untried.add(msg)
		if p.newestUntried == nil || msg.publishedAt >= p.newestUntried.publishedAt {
			p.newestUntried = msg
		}
	}
	return p
}

// hide reports whether probes may take long to find a good message. They try the newest untried message, then
// samples of the untried ones, and only then samples of the failed ones.
func (p *probePools) hide(msg *progressMessage) bool {
	if msg.failures > 0 {
		return p.untried.bad > 0 || p.failed.hasFewerGoodThanOneIn(minGoodShareOfFailed)
	}
	return p.untried.hasFewerGoodThanOneIn(p.minGoodShare) && p.newestUntried.IsBad
}
