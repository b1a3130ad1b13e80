package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func encode(e *entry) []byte { return wire.Encode(e) }

// applied follows the application of a command proposed in this leadership.
func (m *Machine) applied(h group.Host, p *proposal, out outcome) {
	switch c := p.command.(type) {
	case *ackCommand:
		m.ackApplied(h, p, c, out)
	case *seekCommand:
		out.moved = c.to
		m.seekApplied(h, p, c.id, out)
	case *importCommand:
		m.seekApplied(h, p, c.ID, out)
	case *restoreCommand:
		m.seekApplied(h, p, c.id, out)
	case *keepCommand, *forgetCommand:
		m.keepApplied(h, p, out)
	case *skipCommand:
		m.skipApplied(h, p, c.id, out)
	case *passCommand:
		m.skipApplied(h, p, c.skip.id, out)
	case *lapseCommand:
		m.failuresApplied(h, p, c, &out)
		m.lapseApplied(h, p, c, out)
	case *nackCommand:
		if expiry, ok := c.nack.(*returnCommand); ok && len(p.waits) == 0 {
			m.startDelays(h, expiry.id, expiry, &out, 0)
		}
		m.applied(h, &proposal{c.nack, p.waits}, out)
	case *extendCommand:
		m.finish(h, p.waits[0], p.waits[0].said.resp, out.err)
	case *leaseCommand:
		m.leaseApplied(h, p, c, out)
	case *returnCommand:
		if c.count {
			m.failuresApplied(h, p, c, &out)
		}
		m.returnApplied(h, p, c, out)
	case *pauseCommand:
		m.pauseApplied(h, p, c, out)
	case *breakerCommand:
		m.breakerApplied(h, c)
	case *skipMessageCommand:
		m.skipMessageApplied(h, p, c, out)
	case *lossCommand:
		m.lossApplied(h, p)
	case *discardCommand:
		m.discardApplied(h, c.id)
	case *letterCommand:
		m.letterApplied(h, c.id, c.source, false)
	case *letteredCommand:
		m.letterApplied(h, c.id, c.source, !c.lost)
	case *initCommand:
		m.structuralApplied(h, c.id)
	case *growCommand:
		m.structuralApplied(h, c.id)
	case *dropCommand:
		m.structuralApplied(h, c.id)
	case *membersCommand:
		m.structuralApplied(h, c.id)
	case *assignCommand:
		m.structuralApplied(h, c.id)
	case *useCommand:
		if c.id != 0 { // see RecordClock
			m.structuralApplied(h, c.id)
		}
	case *expireCommand:
		m.expireApplied(h, c)
	}
}

func (m *Machine) failuresApplied(h group.Host, p *proposal, c failingCommand, out *outcome) {
	if st := m.state.subscriptions[subscriptionOf(c)]; st != nil {
		m.scope(st).observeFailures(h, p, c, out)
	}
}

func (m *Machine) structuralApplied(h group.Host, id model.SubscriptionID) {
	ls := m.lead.subscription(id)
	ls.busy = 0
	if st := m.state.subscriptions[id]; st != nil {
		ls.syncSessions(st, h.Now())
		m.delivery(st).forgetSessions()
	} else {
		ls.delivery = nil
	}
	m.settle(h, id)
}

// settle proposes what is due, serves the parked requests again, and proposes
// what they asked for.
func (m *Machine) settle(h group.Host, id model.SubscriptionID) {
	m.advance(h, id)
	ls := m.lead.subscriptions[id]
	if ls == nil || len(ls.parked) == 0 {
		return
	}
	parked := ls.parked
	ls.parked = nil
	for _, w := range parked {
		if w.gone {
			continue
		}
		w.parked = false
		m.serve(h, w)
		if w.parked && w.id != id {
			m.advance(h, w.id) // its name means another subscription by now
		}
	}
	m.advance(h, id)
}

// advance proposes the structural command a subscription needs most, unless one
// is under way.
func (m *Machine) advance(h group.Host, id model.SubscriptionID) {
	ls := m.lead.subscriptions[id]
	if ls == nil {
		return
	}
	if st := m.state.subscriptions[id]; st != nil {
		m.scope(st).adoptSettings(h)
		m.scope(st).syncBreaker(h)
	}
	m.wake(h, id)
	if st := m.state.subscriptions[id]; st != nil {
		m.bury(h, st, ls)
		m.end(h, st, ls)
	}
	if ls.busy != 0 {
		m.noteDeadline(h, id)
		return
	}
	c := m.structural(h, id, ls)
	if c == nil {
		if m.state.subscriptions[id] == nil && len(ls.parked) == 0 {
			delete(m.lead.subscriptions, id)
		}
	} else if ls.dropped = !m.propose(h, c); !ls.dropped {
		ls.busy = c.kind()
		if c, ok := c.(*membersCommand); ok {
			ls.membersProposed(c)
		}
	}
	m.noteDeadline(h, id)
}

// adoptSettings corrects the timers of a leader that began without the subscription's settings.
func (s scope) adoptSettings(h group.Host) {
	if !s.ls.awaitsSettings {
		return
	}
	t := s.m.terms(h, s.st.id)
	if s.ls.known {
		s.ls.awaitsSettings = false
		s.m.delivery(s.st).restartTimers(h, &t)
	}
}

func (m *Machine) structural(h group.Host, id model.SubscriptionID, ls *leadSubscription) command {
	st := m.state.subscriptions[id]
	def, known := h.Catalog().SubscriptionByID(id)
	switch {
	case st == nil && (!known || h.Catalog().Version() < m.state.dropped):
		return nil
	case st == nil:
		return initFrom(h, def)
	case !known && h.Catalog().Version() >= st.born:
		return &dropCommand{id: id, version: h.Catalog().Version()}
	case known && partitionsOf(h, def) > len(st.partitions):
		return &growCommand{id: id, partitions: uint32(partitionsOf(h, def))}
	case known && def.Changed > st.changed && (st.ending || def.Settings.ExpireWhenUnusedIn > 0):
		return &useCommand{id: id, changed: def.Changed}
	}
	if c := m.scope(st).controlDue(h); c != nil {
		return c
	}
	// Ends go first, lest partitions go to who is about to leave. Joins go last:
	// under a stream of them partitions must still find owners.
	if leaves := m.leavesDue(h, st, ls); len(leaves) > 0 {
		t := m.terms(h, id)
		lapses := m.delivery(st).endSessions(leaves, &t)
		return &membersCommand{id: id, leaves: leaves, lapses: lapses, died: ls.died(leaves)}
	}
	if changes := m.delivery(st).assign(h); len(changes) > 0 {
		return &assignCommand{id: id, generation: st.generation, changes: changes}
	}
	if joins := ls.joinsDue(st); len(joins) > 0 {
		return &membersCommand{id: id, joins: joins, limit: uint32(m.config.MaxMembers)}
	}
	// Last of all: whoever comes in time keeps it.
	if after := m.terms(h, id).unused; m.expired(h, st, after) {
		return &expireCommand{id: id, changed: st.changed, unused: after}
	}
	return nil
}

func initFrom(h group.Host, def *model.Subscription) command {
	c := &initCommand{id: def.ID, ref: def.Ref(), topic: def.Topic, mode: def.Settings.Mode,
		keyed: def.Settings.KeyOrdered, born: h.Catalog().Version(), changed: def.Changed,
		cursors: make([]model.Offset, partitionsOf(h, def))}
	copy(c.cursors, def.StartsAt)
	return c
}

// leavesDue lists the sessions whose end is asked for or whose time is up.
func (m *Machine) leavesDue(h group.Host, st *subscription, ls *leadSubscription) (due []leaving) {
	timeout := m.terms(h, st.id).session
	for _, mb := range st.members {
		s, l := ls.sessions[mb.id], leaving{mb.id, mb.joined}
		if h.Now() >= s.end(timeout) && st.keepsSession(&mb) {
			s.kept = h.Now()
		}
		if h.Now() >= s.end(timeout) || slices.Contains(ls.leaves, l) {
			due = append(due, l)
		}
	}
	if len(due) == 0 {
		ls.leaves = nil // whoever asked has left already
	}
	return due
}

// asked says that a member leaves of its own accord.
func (ls *leadSubscription) asked(l leaving) bool { return slices.Contains(ls.leaves, l) }

// died lists the sessions, by number, that end for their members' silence.
func (ls *leadSubscription) died(leaves []leaving) (out []uint64) {
	for _, l := range leaves {
		if !ls.asked(l) {
			out = append(out, l.joined)
		}
	}
	return out
}

// joinsDue lists the members to add or to change.
func (ls *leadSubscription) joinsDue(st *subscription) []joining {
	ls.joins = slices.DeleteFunc(ls.joins, func(j joining) bool {
		mb := st.member(j.member)
		return mb != nil && mb.static == j.static
	})
	return ls.joins
}

// membersProposed marks what is under way: those requests' outcome is not known
// until it is applied.
func (ls *leadSubscription) membersProposed(c *membersCommand) {
	under := map[model.MemberID]bool{}
	if len(c.leaves) > 0 {
		ls.leaves = nil
	}
	for _, l := range c.leaves {
		ls.sessions[l.member].ending = true
		under[l.member] = true
	}
	if len(c.joins) > 0 {
		ls.joins = nil
	}
	for _, j := range c.joins {
		under[j.member] = true
	}
	for _, w := range ls.parked {
		if under[memberOf(w.req)] {
			w.proposed = true
		}
	}
}
