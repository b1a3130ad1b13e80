package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxSweep is how many replicas one beat visits for their periodic duties alone.
const maxSweep = 256

// leaders gives the groups that this node leads their beats. An awake leader gets every one. A settled leader (see
// core/replica/idle.go) is only visited by a sweep over all replicas, so idle groups add almost nothing to a beat.
type leaders struct {
	*env
	s         *Shard
	awake     []*member
	spare     []*member     // the previous list, for its capacity
	sweepAt   model.GroupID // the next one
	handOvers int           // to preferred leaders, in this beat
}

// wake gives a replica the next beat if it leads.
func (l *leaders) wake(m *member) {
	if !m.awake && m.r.IsLeader() {
		m.awake = true
		l.awake = append(l.awake, m)
	}
}

// beat takes the number of heartbeat intervals since the last call.
func (l *leaders) beat(intervals int) {
	l.sweep(intervals)
	awake := l.awake
	l.awake = l.spare
	for _, m := range awake {
		m.awake = false
		if m.gone || !m.r.IsLeader() {
			continue
		}
		hasDuties := l.s.stopping || m.r.Group().Change.ID != 0
		if !hasDuties && m.r.Settled() {
			m.r.Rest()
		} else {
			m.r.Beat() // which wakes it again
		}
		l.maintain(m)
		if m.id == model.MetaGroup {
			l.wake(m) // the whole cluster waits for its duties
		}
	}
	clear(awake)
	l.spare = awake[:0]
}

// sweep visits all replicas once per election timeout, or more slowly if there are many.
// With a stalled disk it visits all at once.
func (l *leaders) sweep(intervals int) {
	s := l.s
	round := max(1, int(s.cfg.Timing.Election/s.cfg.Timing.Heartbeat))
	count := (len(s.members)*min(intervals, round) + round - 1) / round
	count = min(count, maxSweep)
	if s.journal.disk.Hangs {
		count = len(s.members)
	}
	first, _ := slices.BinarySearchFunc(s.members, l.sweepAt, compareMember)
	for i := range count {
		m := s.members[(first+i)%len(s.members)]
		l.sweepAt = m.id + 1
		if m.r.IsLeader() && !m.awake {
			l.maintain(m)
		}
	}
}

// maintain does a leader's periodic duties.
func (l *leaders) maintain(m *member) {
	s := l.s
	if s.journal.disk.Hangs {
		l.yield(m)
		return
	}
	l.balance(m)
	s.disks.snapshotLowFollowers(m)
	s.carry(m)
	s.upgrader.finalizeUpgrade(m)
	if s.cfg.Choice.Rare(choice.HandOver) {
		l.handOver(m)
	}
	l.stepDownIfBlocked(m)
}

// handOver hands leadership to any replica.
func (l *leaders) handOver(m *member) {
	rs := m.r.Group().Replicas
	m.r.TransferTo(rs[l.s.random()%uint64(len(rs))].ID)
}

// balanceAfter is how long a replica leads before it hands over to the preferred
// leader: long enough that a node that comes and goes does not drag leadership along.
const balanceAfter = 10 * time.Second

// maxHandOvers is how many groups do so in one beat: each costs an election, and a node
// that comes back may be the preferred leader of hundreds.
const maxHandOvers = 8

// balance hands leadership to the replica that placement prefers, once that is
// caught up and nothing is under way here.
func (l *leaders) balance(m *member) {
	s := l.s
	preferred, after := l.preferred(m)
	if preferred == m.r.Self() {
		return
	}
	// A transfer between nodes that are behind with their work would only add to it.
	if node, _ := m.r.NodeOf(uint64(preferred)); s.peers.isLate(node) && !s.disks.diskLow {
		return
	}
	if l.handOvers < maxHandOvers && m.r.Leading() && l.now.Mono.Sub(max(m.r.LeadsSince(), m.balanced)) >= after {
		m.balanced = l.now.Mono
		if m.r.TransferTo(preferred) {
			l.handOvers++
		} else if m.id != model.MetaGroup && !m.retriesTransfer && s.placement.active() && m.r.InSync(preferred) {
			// A busy group always has proposals in flight. Let them finish, and retry at the next beat.
			m.r.PauseProposals()
			m.balanced, m.retriesTransfer = 0, true
			return
		}
		m.retriesTransfer = false
	}
}
