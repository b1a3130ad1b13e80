package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/model"
)

// CarryVote is Carry for a change that promotes or demotes an existing member. Canceling such a
// change keeps the member. mayDemote says that the other voters can form a quorum now.
func (r *Replica) CarryVote(c model.Change, mayDemote bool) Progress {
	if !r.readyForChange() {
		return ChangePending
	}
	id, voters := uint64(c.Add.ID), r.conf.GetVoters()
	switch {
	case slices.Contains(voters, id) != c.Add.Learner:
		return r.confirm(c)
	case c.Canceled || !r.isMember(id):
		return ChangeGivenUp
	case !c.Add.Learner:
		if r.caughtUp(id) {
			r.change(pb.ConfChangeAddNode, id)
		}
	case c.Add.ID == r.cfg.Self:
		transferring := r.transferLeadership()
		if !transferring && mayDemote {
			r.PauseProposals()
		}
	case mayDemote:
		r.change(pb.ConfChangeAddLearnerNode, id)
		r.parting = len(voters) <= 2
	}
	return ChangePending
}

// transferLeadership reports whether a transfer to another voter has begun.
func (r *Replica) transferLeadership() bool {
	if r.cfg.TransferLeadership != nil {
		return r.cfg.TransferLeadership()
	}
	return slices.ContainsFunc(r.conf.GetVoters(), func(v uint64) bool { return r.TransferTo(model.ReplicaID(v)) })
}

// PauseProposals rejects proposals for two heartbeats if any are in flight, so that TransferTo can succeed.
func (r *Replica) PauseProposals() {
	if r.uncommitted > 0 {
		r.yieldUntil = r.s.Now().Add(2 * r.cfg.Heartbeat)
	}
}
