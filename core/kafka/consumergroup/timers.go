package consumergroup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// initialDelay is how long an empty group waits for another member, so that consumers that start
	// together need one rebalance.
	initialDelay = 500 * time.Millisecond
	// A group without members is deleted after this time without a change, and an offset after this time without use.
	offsetRetention = model.GroupRetention
	emptyRetention  = 10 * time.Minute // if it is a consumer group without offsets
	// repeatAfter is how long a timer waits for its command before it proposes that again.
	repeatAfter = time.Second
	// maxExpiries bounds the groups that one tick deletes, and those whose offsets it looks at.
	maxExpiries = 256
)

// groupTimers is the leader's memory of a group.
type groupTimers struct {
	round    uint64 // that the deadline is for
	began    model.Mono
	deadline model.Mono // of a phase of a rebalance, or of an empty group; 0: not set
	active   model.Wall // that an empty group's deadline is for
	members  int        // when the deadline was set
	waiting  []*wait
	sweepAt  model.Mono // when to look for offsets to renew or delete
}

func (m *Machine) wakeAt(h group.Host, at model.Mono) {
	if at < m.lead.wakeAt {
		m.lead.wakeAt = at
		h.Wake(at)
	}
}

// watch starts the timers that a change of the group needs.
func (m *Machine) watch(h group.Host, g *consumerGroup) {
	t, now := &g.timers, h.Now()
	var timeout time.Duration // of a phase: the longest that a member asks for
	for _, mb := range g.members {
		timeout = max(timeout, mb.rebalance)
		if mb.expires == 0 {
			mb.expires = now.Add(mb.session)
		}
		m.wakeAt(h, mb.evictAt())
	}
	if g.needsPlan(h.Catalog()) {
		m.wakeAt(h, max(now, g.planner.retryAt))
	}
	newPhase := t.round != g.round || t.deadline == 0
	if newPhase {
		t.round = g.round
		t.began = now
		t.deadline = 0
		t.members = 0
		t.sweepAt = now.Add(g.timeToSweep(m.age(h), false))
	}
	m.wakeAt(h, t.sweepAt)
	switch {
	case g.hasAssignments():
		t.deadline = model.Never
	case g.State == call.GroupEmpty:
		// A commit postpones the expiry without starting a new phase.
		if t.deadline == 0 || t.active != g.active {
			t.active = g.active
			t.deadline = now.Add(max(repeatAfter, m.timeToExpiry(h, g)))
		}
	case g.initial && t.members < len(g.members):
		// Each new member extends the initial delay, up to the rebalance timeout.
		t.members = len(g.members)
		t.deadline = min(now.Add(initialDelay), t.began.Add(timeout))
	case t.deadline == 0:
		t.deadline = now.Add(timeout)
	}
	m.wakeAt(h, t.deadline)
}

func (m *Machine) timeToExpiry(h group.Host, g *consumerGroup) time.Duration {
	retention := offsetRetention
	if len(g.offsets) == 0 && g.Type != call.GroupShare {
		retention = emptyRetention
	}
	return retention - time.Duration(m.age(h)-g.active)
}

// Tick implements group.Machine.
func (m *Machine) Tick(h group.Host) {
	l, now := m.lead, h.Now()
	if l == nil {
		return
	}
	if now < l.wakeAt {
		// The tick was for the subscriptions, which share the coordinator's timer.
		h.Wake(l.wakeAt)
		return
	}
	l.wakeAt = model.Never
	if l.pruneAt <= now {
		m.prune(h)
	}
	m.wakeAt(h, l.pruneAt)
	expiries, sweeps, budget := 0, 0, planBudget
	for _, g := range m.state.groups {
		m.release(h, g)
		for _, mb := range g.members {
			if mb.evictAt() <= now {
				m.proposeEviction(h, g, mb)
			}
		}
		m.proposePlan(h, g, &budget)
		if g.timers.sweepAt <= now {
			g.timers.sweepAt = now.Add(repeatAfter)
			if sweeps < maxExpiries {
				sweeps++
				m.proposeSweep(h, g)
			}
		}
		if t := &g.timers; t.deadline <= now {
			t.deadline = now.Add(repeatAfter)
			if g.inRebalance() {
				m.propose(h, &command{kind: kindTimeout, group: g.Name, round: g.round})
			} else if left := m.timeToExpiry(h, g); left > 0 {
				// The deadline is monotonic time, and the log's clock can run slower.
				t.deadline = now.Add(max(repeatAfter, left))
			} else if expiries < maxExpiries {
				expiries++
				m.propose(h, &command{kind: kindExpire, group: g.Name, active: g.active})
			}
		}
		m.watch(h, g)
	}
}

func (m *member) evictAt() model.Mono { return min(m.expires, cmp.Or(m.due, model.Never)) }

func (m *Machine) proposeEviction(h group.Host, g *consumerGroup, mb *member) {
	retryAt := h.Now().Add(repeatAfter)
	mb.expires = max(mb.expires, retryAt)
	if mb.due != 0 {
		mb.due = max(mb.due, retryAt)
	}
	c := &command{kind: kindEvict, group: g.Name, member: mb.id}
	if mb.consumer != nil {
		c.round = mb.consumer.admitted
	}
	proposed := m.propose(h, c)
	// A refusal does not clear the flag, because an earlier proposal may still be applied.
	if proposed {
		mb.evicting = true
	}
}

// CatalogChanged implements group.Machine. Topics may have been deleted.
func (m *Machine) CatalogChanged(h group.Host) {
	if l := m.lead; l != nil && len(m.state.groups) > 0 && h.Catalog().DefinitionsVersion() != l.pruned {
		l.pruneAt = min(l.pruneAt, h.Now().Add(repeatAfter))
		m.wakeAt(h, l.pruneAt)
	}
}

// prune proposes to drop the offsets of deleted topics, and looks again until there are none.
func (m *Machine) prune(h group.Host) {
	m.lead.pruneAt = model.Never
	catalog := h.Catalog()
	if catalog.Version() < m.state.mapVersion {
		return // a topic that it does not know yet would look deleted; CatalogChanged follows
	}
	deleted := map[model.TopicID]bool{}
	for _, g := range m.state.groups {
		for i, o := range g.offsets {
			if i > 0 && g.offsets[i-1].TopicID == o.TopicID {
				continue
			}
			if t, ok := catalog.TopicByID(o.TopicID); !ok || t.Detached {
				deleted[o.TopicID] = true
			}
		}
	}
	if len(deleted) > 0 {
		m.propose(h, &command{kind: kindPrune, topics: slices.Sorted(maps.Keys(deleted))})
		m.lead.pruneAt = h.Now().Add(repeatAfter)
		return
	}
	m.lead.pruned = catalog.DefinitionsVersion()
}
