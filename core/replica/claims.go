package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file has a replica's part in the claims of package liveness.

// claimInputs is what a replica's claims depend on.
type claimInputs struct {
	term, lead uint64
	conf       *pb.ConfState
	peers      int
}

func (r *Replica) claimInputs() claimInputs { return claimInputs{r.term, r.lead, r.conf, len(r.peers)} }

// UpdateClaims records what the replica leads or follows. Call it after Drain.
func (r *Replica) UpdateClaims(table *liveness.Claims) {
	if inputs := r.claimInputs(); inputs != r.claimedFor {
		present := r.presentClaims()
		table.Replace(r.claims, present)
		r.claims, r.claimedFor = present, inputs
	}
}

// RemoveClaims is the last call for a replica that is removed.
func (r *Replica) RemoveClaims(table *liveness.Claims) {
	table.Replace(r.claims, nil)
	r.claims = nil
}

// RecordedClaims counts the replica's entries in the table.
func (r *Replica) RecordedClaims() int { return len(r.claims) }

func (r *Replica) presentClaims() (entries []liveness.Entry) {
	add := func(other uint64, led bool, follower model.ReplicaID) {
		if p, known := r.peers[other]; known && p.ID != r.cfg.Self {
			entries = append(entries, liveness.Entry{Side: liveness.Side{Peer: p.Node, Led: led},
				Claim: liveness.Claim{Group: r.cfg.Group.ID, Term: r.term, Follower: follower}})
		}
	}
	if r.role != raft.StateLeader {
		add(r.lead, false, r.cfg.Self)
		return entries
	}
	members := slices.Concat(r.conf.GetVoters(), r.conf.GetVotersOutgoing(), r.conf.GetLearners())
	slices.Sort(members)
	for _, id := range slices.Compact(members) {
		add(id, true, model.ReplicaID(id))
	}
	return entries
}

// SharesWith reports whether the replica follows a leader on a node, or leads a follower there.
func (r *Replica) SharesWith(node model.NodeID) bool {
	return slices.ContainsFunc(r.claims, func(e liveness.Entry) bool { return e.Peer == node })
}

// announceStepDown ends the leader's claims.
func (r *Replica) announceStepDown() {
	for _, p := range r.cfg.Group.Replicas {
		if p.ID != r.cfg.Self {
			r.send(&pb.Message{Type: pb.MsgForgetLeader.Enum(), To: new(uint64(p.ID)), From: new(uint64(r.cfg.Self)),
				Term: new(r.term)})
		}
	}
}

// Release takes the end of the claim of a term's leader. It leaves a successor the usual time to make contact.
func (r *Replica) Release(term uint64) {
	if term != r.term || r.role != raft.StateFollower {
		return
	}
	r.clock.endClaim(r.s.Now().Add(r.cfg.Election))
	r.s.Touched(r.cfg.Group.ID) // its deadline has moved
}

// VouchedDeadline is Deadline for as long as the leader's node is live.
func (r *Replica) VouchedDeadline() model.Mono {
	if r.role != raft.StateFollower || r.clock.ranOut {
		return r.Deadline()
	}
	return max(r.Deadline(), r.clock.claimEnd)
}
