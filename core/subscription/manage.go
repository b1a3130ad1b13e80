package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// memberOf is the member a request speaks for; empty when for none.
func memberOf(req call.Request) model.MemberID {
	switch req := req.(type) {
	case *call.Grant:
		return req.Member
	case *call.Leave:
		return req.Member
	}
	return ""
}

func (m *Machine) serveMove(h group.Host, w *wait, st *state.Subscription, req *call.MoveCursors) {
	if req.Snapshot != "" {
		m.serveRestore(h, w, st, req)
		return
	}
	if len(req.To) == 0 {
		m.finish(h, w, nil, model.Invalid("partitions", "must name at least one partition"))
		return
	}
	c := &state.SeekCommand{ID: st.ID()}
	named := make(map[model.Partition]bool, len(req.To))
	for _, to := range req.To {
		err := st.InRange(to.Partition)
		if err == nil && named[to.Partition] {
			err = model.Invalid("partitions", "partition %d is listed twice", to.Partition)
		}
		if err != nil {
			m.confirm(h, w, nil, err)
			return
		}
		named[to.Partition] = true
		c.To = append(c.To, state.Place{Partition: to.Partition, Offset: to.Offset})
	}
	m.hold(w)
	m.proposeFor(h, c, w)
}

// seekApplied: the memory of the partitions moved is void by their new fences.
func (m *Machine) seekApplied(h group.Host, p *proposal, id model.SubscriptionID, out state.Outcome) {
	if st := m.state.Subscription(id); st != nil && out.Err == nil {
		t := m.terms(h, id)
		m.delivery(st).seeked(h, out.Unfinished, &t)
		ls := m.lead.subscription(id)
		ls.health.Reset()
		ls.forgetOffsets()
		ls.skips = recentSkips{}
	}
	for _, w := range p.waits {
		resp := &call.Moved{Generation: out.Generation}
		for _, to := range out.Moved {
			resp.To = append(resp.To, call.PartitionOffset{Partition: to.Partition, Offset: to.Offset})
		}
		m.finish(h, w, resp, out.Err)
	}
	m.advance(h, id)
}

// serveLeave ends a session at once. Whoever is no member has left already.
func (m *Machine) serveLeave(h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.Leave) {
	mb := st.Member(req.Member)
	if mb == nil && w.proposed {
		// By the entry that was made for it: to ask the others whether this one still leads
		// could end in a NOT_LEADER, which says that nothing was done.
		m.finish(h, w, &call.Empty{}, nil)
		return
	}
	if mb == nil {
		m.confirm(h, w, &call.Empty{}, nil)
		return
	}
	l := state.Leaving{Member: mb.ID(), Joined: mb.Joined()}
	if !ls.leavingNow(req.Member) {
		ls.leaves = append(ls.leaves, l)
	}
	m.park(w)
}

func (m *Machine) serveHeartbeat(
	h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.Heartbeat,
) {
	if st.Member(req.Member) == nil || ls.leavingNow(req.Member) {
		m.confirm(h, w, nil, sessionOver(st, req.Member))
		return
	}
	ls.renew(req.Member, h.Now())
	m.confirm(h, w, &call.Empty{}, nil)
}

func sessionOver(s *state.Subscription, m model.MemberID) *model.Error {
	err := model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0,
		"the session of member %q has ended; pull to start a new one", m)
	err.Expected = uint64(s.Generation())
	return err
}
