package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// applied follows the application of a command proposed in this leadership.
func (m *Machine) applied(h group.Host, p *proposal, out state.Outcome) {
	switch c := p.command.(type) {
	case *state.AckCommand:
		m.ackApplied(h, p, c, out)
	case *state.SeekCommand:
		out.Moved = c.To
		m.seekApplied(h, p, c.ID, out)
	case *state.ImportCommand:
		m.seekApplied(h, p, c.ID, out)
	case *state.RestoreCommand:
		m.seekApplied(h, p, c.ID, out)
	case *state.KeepCommand, *state.ForgetCommand:
		m.keepApplied(h, p, out)
	case *state.SkipCommand:
		m.skipApplied(h, p, c.ID, out)
	case *state.PassCommand:
		m.skipApplied(h, p, c.Skip.ID, out)
	case *state.LapseCommand:
		m.failuresApplied(h, p, c, &out)
		m.lapseApplied(h, p, c, out)
	case *state.NackCommand:
		if expiry, ok := c.Nack.(*state.ReturnCommand); ok && len(p.waits) == 0 {
			m.startDelays(h, expiry.ID, expiry, &out, &call.NackCursors{})
		}
		m.applied(h, &proposal{command: c.Nack, waits: p.waits}, out)
	case *state.ExtendCommand:
		m.finish(h, p.waits[0], p.waits[0].said.resp, out.Err)
	case *state.LeaseCommand:
		m.leaseApplied(h, p, c, out)
	case *state.ReturnCommand:
		if c.Count {
			m.failuresApplied(h, p, c, &out)
		}
		m.returnApplied(h, p, c, out)
	case *state.PauseCommand:
		m.pauseApplied(h, p, c, out)
	case *state.BreakerCommand:
		m.structuralApplied(h, c.ID)
	case *state.ResetBreakerCommand:
		m.resetApplied(h, c.ID)
	case *state.SkipMessageCommand:
		m.skipMessageApplied(h, p, c, out)
	case *state.LossCommand:
		m.lossApplied(h, p)
	case *state.DiscardCommand:
		m.discardApplied(h, c.ID)
	case *state.LetterCommand:
		m.letterApplied(h, c.ID, c.Source, false)
	case *state.LetteredCommand:
		m.letterApplied(h, c.ID, c.Source, !c.Lost)
	case *state.InitCommand:
		m.structuralApplied(h, c.ID)
	case *state.GrowCommand:
		m.structuralApplied(h, c.ID)
	case *state.DropCommand:
		m.structuralApplied(h, c.ID)
	case *state.MembersCommand:
		m.structuralApplied(h, c.ID)
	case *state.AssignCommand:
		m.structuralApplied(h, c.ID)
	case *state.UseCommand:
		if c.ID != 0 { // see RecordClock
			m.structuralApplied(h, c.ID)
		}
	case *state.ExpireCommand:
		m.expireApplied(h, c)
	default:
		assert.That(false, "the leader reacts to every command that it proposes")
	}
}

func (m *Machine) failuresApplied(h group.Host, p *proposal, c state.FailingCommand, out *state.Outcome) {
	if st := m.state.Subscription(state.SubscriptionOf(c)); st != nil {
		m.scope(st).observeFailures(h, p, c, out)
	}
}

func (m *Machine) structuralApplied(h group.Host, id model.SubscriptionID) {
	ls := m.lead.subscription(id)
	ls.busy = 0
	if st := m.state.Subscription(id); st != nil {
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
	if st := m.state.Subscription(id); st != nil {
		m.scope(st).adoptSettings(h)
	}
	m.wake(h, id)
	if st := m.state.Subscription(id); st != nil {
		m.bury(h, st, ls)
		m.end(h, st, ls)
		m.scope(st).scanIfDue(h)
	}
	if ls.busy != 0 {
		m.noteDeadline(h, id)
		return
	}
	c := m.structural(h, id, ls)
	if c == nil {
		if m.state.Subscription(id) == nil && len(ls.parked) == 0 {
			delete(m.lead.subscriptions, id)
		}
	} else if ls.dropped = !m.propose(h, c); !ls.dropped {
		ls.busy = c.Kind()
		if c, ok := c.(*state.MembersCommand); ok {
			ls.membersProposed(c)
		}
	}
	m.noteDeadline(h, id)
}

// adoptSettings corrects the timers of a leader that began without the subscription's settings, and closes a breaker
// that was turned off.
func (s scope) adoptSettings(h group.Host) {
	t := s.m.terms(h, s.st.ID())
	if !s.ls.known {
		return
	}
	if s.ls.awaitsSettings {
		s.ls.awaitsSettings = false
		s.m.delivery(s.st).restartTimers(h, &t)
	}
	if !t.breaker && t.statesVerdicts && s.st.Breaker().Unproven > 0 {
		s.resetBreaker(h)
	}
}

// controlDue returns the command that a pause or the breaker needs now, or nil.
func (s scope) controlDue(h group.Host) state.Command {
	t := s.m.terms(h, s.st.ID())
	switch {
	case h.Now() >= s.ls.resumeAt:
		return &state.PauseCommand{ID: s.st.ID(), Resume: true, Until: s.st.Pause().Until}
	case !s.ls.known:
		return nil
	}
	return s.breakerV7Due(&t)
}

func (m *Machine) structural(h group.Host, id model.SubscriptionID, ls *leadSubscription) state.Command {
	st := m.state.Subscription(id)
	def, known := h.Catalog().SubscriptionByID(id)
	switch {
	case st == nil && (!known || h.Catalog().Version() < m.state.Dropped()):
		return nil
	case st == nil:
		return initFrom(h, def)
	case !known && h.Catalog().Version() >= st.Born():
		return &state.DropCommand{ID: id, Version: h.Catalog().Version()}
	case known && partitionsOf(h, def) > len(st.Partitions()):
		return &state.GrowCommand{ID: id, Partitions: uint32(partitionsOf(h, def))}
	case known && def.Changed > st.Changed() && (st.Ending() || def.Settings.ExpireWhenUnusedIn > 0):
		return &state.UseCommand{ID: id, Changed: def.Changed}
	}
	if c := m.scope(st).controlDue(h); c != nil {
		return c
	}
	// Ends go first, lest partitions go to who is about to leave. Joins go last:
	// under a stream of them partitions must still find owners.
	if leaves := m.leavesDue(h, st, ls); len(leaves) > 0 {
		t := m.terms(h, id)
		lapses := m.delivery(st).endSessions(leaves, &t)
		return &state.MembersCommand{ID: id, Leaves: leaves, Lapses: lapses, Died: ls.died(leaves)}
	}
	if changes := m.delivery(st).assign(h); len(changes) > 0 {
		return &state.AssignCommand{ID: id, Generation: st.Generation(), Changes: changes}
	}
	if joins := ls.joinsDue(st); len(joins) > 0 {
		return &state.MembersCommand{ID: id, Joins: joins, Limit: uint32(m.config.MaxMembers)}
	}
	// Last of all: whoever comes in time keeps it.
	if after := m.terms(h, id).unused; m.expired(h, st, after) {
		return &state.ExpireCommand{ID: id, Changed: st.Changed(), Unused: after}
	}
	return nil
}

func initFrom(h group.Host, def *model.Subscription) *state.InitCommand {
	c := &state.InitCommand{ID: def.ID, Ref: def.Ref(), Topic: def.Topic, Mode: def.Settings.Mode,
		Keyed: def.Settings.KeyOrdered, Born: h.Catalog().Version(), Changed: def.Changed,
		Cursors: make([]model.Offset, partitionsOf(h, def))}
	copy(c.Cursors, def.StartsAt)
	return c
}

// leavesDue lists the sessions whose end is asked for or whose time is up.
func (m *Machine) leavesDue(h group.Host, st *state.Subscription, ls *leadSubscription) (due []state.Leaving) {
	timeout := m.terms(h, st.ID()).session
	for _, mb := range st.Members() {
		s, l := ls.sessions[mb.ID()], state.Leaving{Member: mb.ID(), Joined: mb.Joined()}
		if h.Now() >= s.end(timeout) && keepsSession(st, &mb) {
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
func (ls *leadSubscription) asked(l state.Leaving) bool { return slices.Contains(ls.leaves, l) }

// died lists the sessions, by number, that end for their members' silence.
func (ls *leadSubscription) died(leaves []state.Leaving) (out []uint64) {
	for _, l := range leaves {
		if !ls.asked(l) {
			out = append(out, l.Joined)
		}
	}
	return out
}

// joinsDue lists the members to add or to change.
func (ls *leadSubscription) joinsDue(st *state.Subscription) []state.Joining {
	ls.joins = slices.DeleteFunc(ls.joins, func(j state.Joining) bool {
		mb := st.Member(j.Member)
		return mb != nil && mb.Static() == j.Static
	})
	return ls.joins
}

// membersProposed marks what is under way: those requests' outcome is not known
// until it is applied.
func (ls *leadSubscription) membersProposed(c *state.MembersCommand) {
	under := map[model.MemberID]bool{}
	if len(c.Leaves) > 0 {
		ls.leaves = nil
	}
	for _, l := range c.Leaves {
		ls.sessions[l.Member].ending = true
		under[l.Member] = true
	}
	if len(c.Joins) > 0 {
		ls.joins = nil
	}
	for _, j := range c.Joins {
		under[j.Member] = true
	}
	for _, w := range ls.parked {
		if under[memberOf(w.req)] {
			w.proposed = true
		}
	}
}

// keepsSession reports whether a silent member stays, so that its leases still count toward its limits when it
// reconnects.
func keepsSession(s *state.Subscription, mb *state.Member) bool {
	if mb.Stream() == 0 && !lease.PolicyOf(mb.Consumer(), false).ParallelPulls {
		return false
	}
	leased, _ := s.Held(mb.Joined())
	return leased > 0
}
