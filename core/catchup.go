package core

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// CaughtUp reports whether the leaders have found this node's replicas in sync since it started. It stays true.
func (s *Shard) CaughtUp() bool { return s.catchUp.IsReady() }

// catchUpHost is the shard as core sees it.
type catchUpHost struct{ kafkaLeaderHost }

var _ catchUpNode = catchUpHost{}

// IsUp implements catchUpNode.
func (h catchUpHost) IsUp(r model.Replica) bool {
	if r.Node == h.s.cfg.Self {
		return r.Disk == h.s.self.Disk
	}
	if p := h.s.peers.get(r.Node); p != nil && p.cut.IsCut() {
		return true // other nodes reach it, so its groups can go on without this node
	}
	return h.s.peers.replicaIsUp(r)
}

// Follows implements catchUpNode.
func (h catchUpHost) Follows(id model.GroupID) bool {
	_, hasLeader := h.Leader(id)
	return hasLeader && h.s.Replica(id).Applied() >= h.s.Replica(id).LeaderCommit()
}

// IsDamaged implements catchUpNode.
func (h catchUpHost) IsDamaged(id model.GroupID) bool {
	m := h.s.byGroup[id]
	return m != nil && len(m.damage.ranges) > 0
}

// Call implements catchUpNode.
func (h catchUpHost) Call(id model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	h.s.ownCalls.startAsk(groupAsk{then: then}, id, req)
}
