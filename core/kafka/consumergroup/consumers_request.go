package consumergroup

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file is the leader's part of a heartbeat in the consumer protocol. Each one is first a read. Most change
// nothing and end there; the gateway confirms the others, which then become entries.

func (m *Machine) startHeartbeat(h group.Host, w *wait, g *consumerGroup, req *call.ConsumerHeartbeat) {
	if mb := g.member(req.Member); mb != nil && !mb.isClassic() && !mb.consumer.isAway() {
		// A node that was paused can confirm a heartbeat that its client has given up. That could release a partition,
		// or raise the epoch without the member's knowledge.
		if mb.hasOvertaken(req.Generation) {
			m.finish(h, w, nil, outdated())
			return
		}
		if req.Generation == mb.consumer.Epoch {
			mb.confirmedEpoch = req.Generation
		}
		mb.expires = h.Now().Add(mb.session)
	}
	converts := g.Type == call.GroupClassic && len(g.members) > 0
	switch {
	case req.Revision == 0 && req.Share && checkCatalog(h.Catalog(), req.MapVersion) != nil:
		m.finish(h, w, nil, checkCatalog(h.Catalog(), req.MapVersion))
	case req.Revision == 0:
		h.ReadIndex(w.ref)
	case converts && h.Catalog().Version() < req.MapVersion: // a topic that the classic members read could look deleted
		m.finish(h, w, nil, outdated())
	default:
		if converts {
			w.topics = g.lookUpClassicTopics(h.Catalog())
		}
		m.submit(h, w, false)
	}
}

// hasOvertaken reports whether an epoch is the member's previous one, although it has used the current one.
func (m *member) hasOvertaken(epoch int32) bool {
	c := m.consumer
	isPrevious := epoch == c.Previous && epoch > call.JoinEpoch && epoch != c.Epoch
	return isPrevious && m.confirmedEpoch == c.Epoch
}

// readHeartbeat responds to a heartbeat that changes nothing, or asks for its confirmation.
func (m *Machine) readHeartbeat(h group.Host, w *wait, g *consumerGroup, req *call.ConsumerHeartbeat) {
	if err := g.checkType(req.Share); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	if g.Type == call.GroupClassic {
		_, err := g.consumerOf(req) // only a join passes
		m.finish(h, w, &call.ConsumerAssignment{Confirm: noRevision}, err)
		return
	}
	old, next, err := g.afterHeartbeat(req)
	if err == nil && old != nil && next != nil && old.isSame(next) {
		m.finishHeartbeat(h, w, g, false)
		return
	}
	m.finish(h, w, &call.ConsumerAssignment{Confirm: revisionOf(old)}, err)
}

// finishHeartbeat responds to a heartbeat whose changes, if any, the group has.
func (m *Machine) finishHeartbeat(h group.Host, w *wait, g *consumerGroup, isReassigned bool) {
	req := w.req.(*call.ConsumerHeartbeat)
	if req.Leaves() {
		m.finish(h, w, &call.ConsumerAssignment{Epoch: req.Generation}, nil)
		return
	}
	mb := g.member(req.Member)
	c := mb.consumer
	switch {
	case mb.evicting: // success would promise a full session
		m.finish(h, w, nil, outdated())
		return
	case g.planner.refusal != nil && len(c.Target) == 0:
		m.finish(h, w, nil, g.planner.refusal)
		return
	}
	mb.expires = h.Now().Add(mb.session) // it can have been away when the request arrived
	if req.Share {
		resp, err := shareResponse(h.Catalog(), c, m.state.mapVersion)
		m.finish(h, w, resp, err)
		return
	}
	if isReassigned || !c.IsRevoking() {
		mb.due = 0
	}
	if c.IsRevoking() {
		m.startDeadline(h, mb)
	}
	// A client repeats all its fields after an error, because it may have missed a response.
	isFull := req.RebalanceTimeout != 0 && (req.HasTopics || req.HasPattern) && req.HasOwned
	resp := &call.ConsumerAssignment{Epoch: c.Epoch, HasPartitions: isFull || isReassigned,
		ExpectsChange: g.State == call.GroupAssigning || g.isReconciling(mb)}
	if resp.HasPartitions {
		resp.Partitions = c.Assigned()
	}
	m.finish(h, w, resp, nil)
}

// startDeadline gives a member its rebalance timeout to do what a response is about to ask of it.
func (m *Machine) startDeadline(h group.Host, mb *member) {
	if mb.due == 0 {
		mb.due = h.Now().Add(mb.rebalance)
		m.wakeAt(h, mb.due)
	}
}

// checkClassicHeartbeat returns the response to a classic heartbeat in a group of either type.
func (m *Machine) checkClassicHeartbeat(h group.Host, g *consumerGroup, req *call.GroupHeartbeat) *model.Error {
	mb, err := g.current(&req.GroupMemberRef)
	switch {
	case err != nil:
		return err
	case g.State == call.GroupPreparing || mb.evicting: // success would promise a full session
		return g.rebalancing()
	case g.Type == call.GroupConsumer && g.mustRejoin(mb):
		m.startDeadline(h, mb)
		return g.rebalancing()
	}
	return nil
}
