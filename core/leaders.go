package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxSweep is how many replicas one beat visits for their periodic duties alone.
const maxSweep = 256

// leaders gives the groups that this node leads their beats. An awake leader gets every one. A settled leader (see
// core/replica/idle.go) is only visited by a sweep over all replicas, so idle groups add almost nothing to a beat.
type leaders struct {
	s       *Shard
	awake   []*member
	spare   []*member     // the previous list, for its capacity
	sweepAt model.GroupID // the next one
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
		s.yield(m)
		return
	}
	s.balance(m)
	s.snapshotLowFollowers(m)
	s.carry(m)
	s.finalizeUpgrade(m)
	if s.cfg.Choice.Rare(choice.HandOver) {
		s.handOver(m)
	}
	s.stepDownIfBlocked(m)
}
