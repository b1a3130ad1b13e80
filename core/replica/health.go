package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tapedeck/tapedeck/core/model"
)

// ElectionsWon counts the terms that this replica has led since it started.
func (r *Replica) ElectionsWon() uint64 { return r.electionsWon }

// LeaderCommit returns the highest commit index that a leader has sent since the replica started.
func (r *Replica) LeaderCommit() uint64 { return r.leaderCommit }

// Followers visits a leader's followers. lag counts the applied entries that a follower has not
// confirmed. A current voter has those that were applied about a second ago. Unlike InSync, this
// ignores whether its node is live.
func (r *Replica) Followers(visit func(follower model.Replica, lag uint64, currentVoter bool)) {
	r.rn.WithProgress(func(id uint64, kind raft.ProgressType, pr tracker.Progress) {
		if id == uint64(r.cfg.Self) {
			return
		}
		has := pr.Match
		if has == 0 && pr.State == tracker.StateProbe {
			has = pr.Next - 1 // no response in this term yet, so use raft's estimate
		}
		visit(r.peers[id], r.applied-min(has, r.applied), kind == raft.ProgressTypePeer && pr.Match >= r.past)
	})
}

// FollowerOn reports whether a leader sends each new entry to a replica on a node, and whether that has stored all
// committed entries.
func (r *Replica) FollowerOn(node model.NodeID) (replicates, hasCommitted bool) {
	if !r.leading {
		return false, false
	}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if r.peers[id].Node == node && pr.State == tracker.StateReplicate && r.isActive(id) {
			replicates = pr.Next > r.commit
			hasCommitted = pr.Match >= r.commit
		}
	})
	return replicates, hasCommitted
}
