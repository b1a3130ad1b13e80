package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file decides how much a Kafka share consumer gets at a time.
//
// Kafka assigns each member a few partitions, and its clients rely on that. They fetch from the leaders of all their
// partitions at once, and start the lock of every record that they then buffer. Tapedeck assigns all partitions, so
// that none waits for a dead or busy member, and limits the deliveries instead:
//
//	        a delivery, from its share of the partitions
//	free ------------------------------------------------------------> busy
//	  ^                                                                  |
//	  +------ it has settled its messages, or shows no sign of them -----+
//
// A busy member gets nothing, with two exceptions:
//
//   - A member that has only asked for one partition is served as in Kafka.
//   - A member that prefetches gets more while it holds no more than its credit, which counts the messages that it
//     has recently settled within quickTime.
//
// The pulls of a member's nodes race each other when it becomes free. Those that have lost go first the next times.
//
// The coordinator's leader keeps one Member for each session. Nothing is replicated, and no guarantee about
// messages depends on it. The caller must:
//
//  1. Call Asked, IsBusy and Race for every grant, Admit before it proposes a lease, and Delivered after that.
//  2. Keep a delivery to maxPartitions and to a share of the keys, unless the member has credit for it.
//  3. Report renewals with Renewed.

// maxLosers bounds the scopes that wait for a head start. A member has one scope for each node.
const maxLosers = 16

// shareHeld describes a member's leases.
type shareHeld struct {
	Messages       uint64
	Since          model.Mono // when the oldest began
	LatestDelivery uint64     // the highest number; 0: it has none
}

// shareMember is what a share consumer has been seen to do. The zero value is a new one.
type shareMember struct {
	firstScope   *call.Scope
	hasSeveral   bool // partitions
	prefetches   bool // it has asked a node for more while it held that node's messages
	hasRenewed   bool
	hasSettled   bool
	held         shareHeld // when last seen
	credit       uint64
	creditHalved model.Mono

	lockedAt  model.Mono // of its latest delivery or renewal
	busyUntil model.Mono
	// abandoned is the last delivery whose leases do not make the member busy. It cannot settle those of a node that
	// has gone, and must not wait for them to expire.
	abandoned uint64

	losers       []*call.Scope // oldest first
	headStartEnd model.Mono    // 0: it has not begun
}

// shareVerdict is the response to a grant.
type shareVerdict struct {
	Waits bool
	// Limit is how long the pull waits for another one's head start, or 0 if it waits for the member.
	Limit time.Duration
}

// shareRace is what a pull competes with, and for.
type shareRace struct {
	Reserved    uint64 // messages that the member's other pulls are reading
	HasMessages bool   // some are known to wait in the pull's scope
}

// Asked takes a pull.
func (m *shareMember) Asked(now model.Mono, req *call.Grant) {
	if m.firstScope == nil {
		m.firstScope = req.Scope
	}
	m.hasSeveral = m.hasSeveral || len(req.Scope.Partitions) > 1 || !req.Scope.Equal(m.firstScope)
	if req.Prefetches {
		m.prefetches = true
		m.busyUntil = max(m.busyUntil, now.Add(signLifetime))
	}
}

// IsBusy reports whether the member must settle its messages before it gets more. Other consumers never must.
func (m *shareMember) IsBusy(now model.Mono, held shareHeld) bool {
	if m.firstScope == nil {
		return false
	}
	m.observe(now, held)
	return m.isBusy(now, 0)
}

// Race reports whether a pull of a member that is not busy must wait for its other pulls before it reads.
func (m *shareMember) Race(now model.Mono, scope *call.Scope, race shareRace) shareVerdict {
	if m.isBusy(now, race.Reserved) { // its read would be wasted
		if race.HasMessages {
			m.addLoser(scope)
		}
		return shareVerdict{Waits: true}
	}
	return m.takeTurn(now, scope)
}

// takeTurn lets the oldest loser go first. Otherwise the node that is nearest to the coordinator would always win.
func (m *shareMember) takeTurn(now model.Mono, scope *call.Scope) shareVerdict {
	if m.headStartEnd != 0 && now >= m.headStartEnd { // others have taken its messages, or its node has gone
		m.losers = slices.Delete(m.losers, 0, 1)
		m.headStartEnd = 0
	}
	if len(m.losers) == 0 {
		return shareVerdict{}
	}
	if m.headStartEnd == 0 {
		m.headStartEnd = now.Add(headStart)
	}
	if m.losers[0].Equal(scope) {
		return shareVerdict{}
	}
	return shareVerdict{Waits: true, Limit: m.headStartEnd.Sub(now)}
}

func (m *shareMember) addLoser(scope *call.Scope) {
	if len(m.losers) < maxLosers && !slices.ContainsFunc(m.losers, scope.Equal) {
		m.losers = append(m.losers, scope)
	}
}

// Admit reports whether a pull may lease what it has read. proposed counts the messages that the member's other pulls
// want in the same entry.
func (m *shareMember) Admit(now model.Mono, scope *call.Scope, held shareHeld, proposed uint64) bool {
	m.observe(now, held)
	if m.isBusy(now, proposed) {
		m.addLoser(scope)
		return false
	}
	m.losers = slices.DeleteFunc(m.losers, scope.Equal)
	m.headStartEnd = 0
	return true
}

// hasCredit reports whether the member can be expected to settle so many messages quickly.
func (m *shareMember) hasCredit(messages uint64) bool { return messages <= m.credit }

// maxPartitions returns the member's share of the partitions that have waiting messages.
func (m *shareMember) maxPartitions(waiting, members int) int {
	if !m.hasSettled { // the other members may be about to join
		return 1
	}
	return max(1, (waiting+members-1)/members)
}

// Delivered notes that the member has got messages.
func (m *shareMember) Delivered(now model.Mono, messages uint64) {
	if m.held.Messages == 0 {
		m.held.Since = now
	}
	m.held.Messages += messages
	m.lockedAt = now
	m.busyUntil = now.Add(signLifetime)
}

// renewed notes that the member has renewed messages of a delivery. Java's client hangs if it renews at one node while
// it accepts at another, so the member never prefetches again.
func (m *shareMember) renewed(now model.Mono, delivery uint64) {
	m.hasRenewed = true
	if m.lockedAt == 0 { // an earlier leader has made the delivery
		m.lockedAt = now
	}
	// It stays busy until its next renewal is overdue. The whole lock would be too long if the node then fails.
	m.busyUntil = max(m.busyUntil, now.Add(now.Sub(m.lockedAt)+signLifetime))
	m.lockedAt = now
	m.abandoned = min(m.abandoned, delivery-1)
}

// observe takes the member's current leases.
func (m *shareMember) observe(now model.Mono, held shareHeld) {
	if periods := now.Sub(m.creditHalved) / quickTime; periods > 0 {
		m.credit >>= periods
		m.creditHalved = now
	}
	if held.Messages < m.held.Messages {
		m.hasSettled = true
		m.credit += m.held.Messages - held.Messages
		if !m.isQuick(now) {
			m.credit = 0
		}
	}
	m.held = held
	if now >= m.busyUntil {
		m.abandoned = max(m.abandoned, held.LatestDelivery)
	}
}

func (m *shareMember) isQuick(now model.Mono) bool {
	return m.held.Messages == 0 || now.Sub(m.held.Since) < quickTime
}

func (m *shareMember) isBusy(now model.Mono, proposed uint64) bool {
	hasMessages := m.held.LatestDelivery > m.abandoned || proposed > 0
	hasCredit := m.isQuick(now) && m.hasCredit(m.held.Messages+proposed)
	mayPrefetch := m.prefetches && !m.hasRenewed && hasCredit
	return m.hasSeveral && hasMessages && !mayPrefetch
}
