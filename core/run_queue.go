package core

import (
	"container/heap"

	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// runQueue decides which members run: those that an event has touched, those whose alarm is due, and those whose turn
// to campaign has come.
type runQueue struct {
	*env
	s         *Shard
	dirty     []*member
	dirtied   []*member // where dirty begins again
	touched   []model.GroupID
	alarms    alarms
	elections nodelimit.Campaigns[*member]
}

func (rq *runQueue) touch(m *member) {
	if !m.dirty && !m.gone {
		m.dirty = true
		if rq.dirty = append(rq.dirty, m); cap(rq.dirty) > cap(rq.dirtied) {
			rq.dirtied = rq.dirty
		}
	}
}

// plan sets a member's alarm to the earliest of what it waits for.
func (rq *runQueue) plan(m *member) {
	if m.gone {
		return
	}
	at := min(rq.s.heartbeats.electionDeadline(m), m.wakeAt)
	if m.copying != nil {
		at = min(at, m.copying.retryAt)
	}
	if at < m.alarm {
		m.alarm = at
		rq.alarms = append(rq.alarms, alarm{at, m})
		heap.Fix(&rq.alarms, len(rq.alarms)-1) // Push would allocate
	}
}

// tickAlarms ticks the members whose alarm is due.
func (rq *runQueue) tickAlarms() {
	s := rq.s
	now := rq.now.Mono
	for len(rq.alarms) > 0 && rq.alarms[0].at <= s.heard {
		a := heap.Pop(&rq.alarms).(alarm)
		m := a.member
		if m.gone || m.alarm != a.at {
			continue
		}
		m.alarm = model.Never
		if m.r.Tick(s.heard, s.heartbeats.leaderHeard(m)) && !m.runs {
			m.runs, rq.elections.Waiting = true, append(rq.elections.Waiting, m)
		}
		s.giveUpStranded(m)
		if now >= m.wakeAt {
			m.wakeAt = model.Never
			m.machine.Tick(m)
			rq.touch(m)
		}
		if m.copying != nil && now >= m.copying.retryAt {
			rq.cfg.Probe.Hit(probe.CopyTriedAgain)
			s.copier.copyMore(m)
		}
		rq.plan(m)
	}
}

// nextAlarm returns the earliest alarm of a member, and discards the outdated ones before it.
func (rq *runQueue) nextAlarm() model.Mono {
	for len(rq.alarms) > 0 && (rq.alarms[0].member.gone || rq.alarms[0].member.alarm != rq.alarms[0].at) {
		heap.Pop(&rq.alarms) // overtaken by a later plan
	}
	if len(rq.alarms) == 0 {
		return model.Never
	}
	return rq.alarms[0].at
}

// campaign begins the next campaign if there may be one more.
func (rq *runQueue) campaign() bool {
	m, ok := rq.elections.Next(func(m *member) bool { return m.gone || !m.r.Campaigns() })
	if !ok {
		return false
	}
	if m.runs = false; !m.gone && m.r.Campaign() && rq.s.peers.mostAreThere(m) {
		rq.elections.Running = append(rq.elections.Running, m)
	}
	rq.plan(m)
	return true
}

// alarm is a moment at which a member wants to be looked at. A member has one
// that counts (member.alarm); others in the heap are overtaken.
type alarm struct {
	at     model.Mono
	member *member
}

type alarms []alarm

func (a alarms) Len() int { return len(a) }

func (a alarms) Less(i, j int) bool {
	return a[i].at < a[j].at || a[i].at == a[j].at && a[i].member.id < a[j].member.id
}

func (a alarms) Swap(i, j int) { a[i], a[j] = a[j], a[i] }

func (a *alarms) Push(x any) { *a = append(*a, x.(alarm)) }

func (a *alarms) Pop() any {
	last := (*a)[len(*a)-1]
	(*a)[len(*a)-1] = alarm{}
	*a = (*a)[:len(*a)-1]
	return last
}
