package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A member that stops gracefully drains: it finishes its running handlers, and then leaves. Its reports say so, and
// meanwhile it gets no messages. In ordered mode its idle partitions move without a handover, because it starts nothing
// in them. In shared mode the messages that it has not started come back. Every report repeats the drain, so a new
// leader or a dropped entry needs no recovery.

// drain is the leader's memory of a draining member.
type drain struct {
	started model.Wall // of the process
	busy    map[model.Partition]bool
}

func checkDrain(d *call.Drain) *model.Error {
	if d == nil {
		return nil
	}
	return needDeliveries(d.Unstarted, d.Deliveries)
}

// noteDrain acts on the drain in a member's report.
func (m *Machine) noteDrain(h group.Host, st *state.Subscription, s *session, req *call.ReportMember) {
	d := req.Report.Drain
	if d == nil {
		s.drain = nil
		return
	}
	if wasReplaced := d.Started < s.started; wasReplaced {
		return
	}
	s.drain = &drain{started: d.Started, busy: setOf(d.Busy)}
	if !st.Shared() {
		return
	}
	c := &state.ReturnCommand{ID: st.ID(), Limit: state.MaxFailed}
	for i, o := range d.Unstarted {
		item := state.Returned{
			Partition: o.Partition, Generation: req.Generation, Offset: o.Offset, Delivery: d.Deliveries[i],
		}
		if held, _ := st.Returned(&item); held.Session == s.joined {
			c.Items = append(c.Items, item)
		}
	}
	if len(c.Items) > 0 {
		m.propose(h, c)
	}
}

// givesUpPartitions reports whether a member is to get no partitions, and to keep only its busy ones. A static member
// is expected back, and keeps its place.
func (d *orderedDelivery) givesUpPartitions(mb state.Member) bool {
	s := d.ls.sessions[mb.ID()]
	return s != nil && s.drain != nil && !mb.Static()
}

// isKeptByDrain reports whether a draining member still needs a partition. No deadline applies, because the member's
// own timeout for stopping limits its handlers.
func (d *orderedDelivery) isKeptByDrain(p model.Partition) bool {
	s := d.ls.sessions[d.st.Partition(p).Owner()]
	return s != nil && s.drain != nil && s.drain.busy[p]
}
