package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// The circuit breaker is the one rule for outages, broken workers and bad messages. It does not guess whose fault a
// failure is. It lets dead letters happen, and bounds the number that lack evidence:
//
//  1. A message is proven bad once a member that has failed it succeeds with a message that it has received later.
//     An earlier one is no evidence: its job may have begun before an outage, and clients collect their acks.
//  2. Every other dead letter is unproven. It counts for its member and for the subscription, until that member, or
//     any member, succeeds with a later delivery. Members without any success also share one count, because a broken
//     worker that exits at each failure returns as a new member.
//  3. At call.BreakerBudget, the breaker of that member or subscription is open. Unproven failures then use no attempt,
//     and a member gets one retry per retryInterval. If only its own breaker is open, no failure of it uses an attempt.
//     Untried messages are never held back.
//  4. The end of what may have been an outage voids all evidence. A second outage would otherwise prove every message
//     that has failed in the first. That is a success after the breaker has opened, or after a streak: ten first
//     failures in a row. With long backoffs or slow failures, an outage can end before any dead letter.
//     When the subscription's breaker closes, the messages that are left also get their attempts back. An operator's
//     skip closes it too, because it says that the messages were bad.
//  5. In ordered mode, a member that fails under an open breaker gives up the failed partitions, and gets none for
//     exclusionTime. That includes the subscription's breaker, because the healthy members may have nothing to do.
//
// For example, with five attempts and an outage from t=0 to t=60:
//
//	t=0     messages fail, and each failure uses an attempt
//	t=1.5   ten have become dead letters; the others keep their last attempt
//	t=60    a retry succeeds, and all others follow at once, with five attempts again
//
// This file has the rule, and breaker_entries.go connects it to the log. Only the subscription's count is replicated.

// leasedMessage is a message as a member has got it.
type leasedMessage struct {
	state.Place
	leasedAt model.Mono
}

// outcome is an ack or a failure, at the time at which the leader has learned of it.
type outcome struct {
	leasedMessage
	at model.Mono
}

// unprovenCount counts dead letters since a success.
type unprovenCount struct {
	letters uint32
	since   model.Mono // the first of them
}

func (c *unprovenCount) add(now model.Mono) {
	if c.letters == 0 {
		c.since = now
	}
	c.letters++
}

// isEndedBy reports whether a success resets the count. Each long job from before an outage would otherwise allow
// a whole budget of dead letters when it ends.
func (c *unprovenCount) isEndedBy(success leasedMessage) bool {
	return c.letters > 0 && success.leasedAt > c.since
}

// memberRecord is what the rule knows of a member.
type memberRecord struct {
	unproven unprovenCount
	proposed uint32 // unproven last attempts whose entries are not applied yet

	succeededFrom model.Mono // the latest delivery of which it has acked a message; 0: none
	highestAck    map[model.Partition]outcome

	retryAt   model.Mono // the earliest time of its next retry under an open breaker
	excusedAt model.Mono // its latest failure under an open breaker; 0: none
}

// evidence is the failure that a later success can prove. The zero value is none.
type evidence struct {
	outcome
	member *memberRecord
}

// breaker is the leader's memory of a subscription's circuit breaker.
type breaker struct {
	unproven  unprovenCount // follows the replicated count
	voidAt    model.Mono    // the failures of earlier deliveries cannot be proven
	streak    uint32        // unproven first failures since the last success
	streakAt  model.Mono    // when those last reached the budget
	newcomers uint32        // unproven dead letters of members without a success, since such a member had its first
	// unattributed stands for the holders that are no members: a push endpoint, the callers of Pub/Sub's Pull, and
	// consumers whose leases have outlived their sessions.
	unattributed memberRecord

	failedAt    model.Mono // the latest failure that used an attempt
	pacedUntil  model.Mono // the latest retryAt of any member
	isResetting bool       // a state.ResetBreakerCommand is under way
}

func (b *breaker) isOpen() bool { return b.unproven.letters >= call.BreakerBudget }

// isOpenFor reports whether a member's own breaker is open.
func (b *breaker) isOpenFor(m *memberRecord) bool {
	letters := m.unproven.letters
	if m.succeededFrom == 0 {
		letters = max(letters, b.newcomers)
	}
	return letters+m.proposed >= call.BreakerBudget
}

// isFailingAlone reports whether a member's own breaker is open, and it has failed lately. Failures in an outage
// that has ended say nothing of the member.
func (b *breaker) isFailingAlone(now model.Mono, m *memberRecord) bool {
	isRecent := m.excusedAt > b.voidAt && now < m.excusedAt.Add(call.OutcomeWindow)
	return isRecent && b.isOpenFor(m) && !b.isOpen()
}

// isVoid reports whether a failure may belong to an outage that has ended. It goes by the delivery, because a busy
// client's nacks can arrive long after the ack that has ended the outage.
func (b *breaker) isVoid(e *evidence) bool { return e.leasedAt < b.voidAt }

// isProven reports whether a message is known to be bad.
func (b *breaker) isProven(e *evidence) bool {
	if e.member == nil || b.isVoid(e) {
		return false
	}
	if e.member.succeededFrom > e.at {
		return true
	}
	// A member that has prefetched the whole backlog gets no further delivery. It starts the messages of one
	// partition in order.
	ack := e.member.highestAck[e.Partition]
	isLater := ack.Offset > e.Offset && ack.leasedAt >= e.leasedAt
	// An ack can overtake a nack. But before a streak, a quick job has more likely overtaken one that an outage has hit.
	isInStreak := b.streak >= call.BreakerBudget
	return isLater && !isInStreak && ack.at >= min(e.at, b.streakAt)
}

// verdict is what the rule says of a failure.
type verdict uint8

const (
	unproven verdict = iota // it uses an attempt while the subscription's budget lasts
	proven
	excused
)

// judge decides on a message's latest failure.
func (b *breaker) judge(earlier, latest *evidence) verdict {
	isBroken := b.isOpenFor(latest.member) && !b.isOpen()
	switch {
	case isBroken:
		return excused
	case b.isProven(earlier), b.isProven(latest):
		return proven
	case b.isOpen():
		return excused
	}
	return unproven
}

// failed follows a failure that has used an attempt. It keeps the evidence that the most successes can prove.
func (b *breaker) failed(now model.Mono, earlier *evidence, latest evidence) {
	b.failedAt = now
	if isFirst := earlier.member == nil; isFirst && !b.isProven(&latest) {
		b.streak++
		if b.streak == call.BreakerBudget {
			b.streakAt = now
		}
	}
	isSameRun := earlier.member == latest.member && !b.isVoid(earlier)
	if !isSameRun && !b.isProven(earlier) {
		*earlier = latest
	}
}

// deadLettered charges an unproven dead letter to its member.
func (b *breaker) deadLettered(now model.Mono, m *memberRecord) {
	m.unproven.add(now)
	if m.succeededFrom == 0 {
		b.newcomers++
	}
}

// succeeded takes a member's ack.
func (b *breaker) succeeded(m *memberRecord, ack outcome) {
	// A streak that an earlier delivery ends was only an ack that its client had collected.
	if b.streak >= call.BreakerBudget && ack.leasedAt > b.streakAt {
		b.voidAt = ack.at
	}
	b.streak = 0

	if m.succeededFrom == 0 {
		b.newcomers = 0
		m.highestAck = map[model.Partition]outcome{}
	}
	m.succeededFrom = max(m.succeededFrom, ack.leasedAt)
	if m.unproven.isEndedBy(ack.leasedMessage) {
		m.unproven = unprovenCount{}
	}
	if ack.Offset >= m.highestAck[ack.Partition].Offset {
		m.highestAck[ack.Partition] = ack
	}
}

// follow takes the replicated count.
func (b *breaker) follow(now model.Mono, letters uint32) {
	if b.isOpen() && letters == 0 {
		b.voidAt = now
	}
	if b.unproven.letters == 0 {
		b.unproven.since = now
	}
	b.unproven.letters = letters
}

// retried follows a retry under an open breaker.
func (b *breaker) retried(now model.Mono, m *memberRecord) {
	m.retryAt = now.Add(retryInterval)
	b.pacedUntil = m.retryAt
}

// excludedUntil returns until when a member of an ordered subscription gets no partitions, or 0.
func (b *breaker) excludedUntil(m *memberRecord) model.Mono {
	if m.excusedAt == 0 || (!b.isOpen() && !b.isOpenFor(m)) {
		return 0
	}
	return m.excusedAt.Add(exclusionTime)
}
