package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tapedeck/tapedeck/core/model"
)

// Followers watch their leader's node (package liveness), so raft heartbeats only make up for lost messages:
//
//	settled -> awake   a proposal, a read or a transfer; a follower has forgotten the leader, or its node's state changes
//	awake -> settled   a quorum is live, and each live follower has confirmed the whole log and the commit index
//
// A settled leader needs no Beat. An awake one sends a heartbeat when a follower's node has handled later packets and
// the follower still owes a response. A node that is merely late thus gets no additional work.

// contact is what a leader knows of a follower beyond raft's progress.
type contact struct {
	sentAt model.Mono // of the last append, snapshot or heartbeat; 0: a heartbeat is due
	commit uint64     // the highest that it has confirmed
	forgot bool       // it has forgotten the leader, and has not responded since
}

func (r *Replica) observeSent(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgSnap:
	case pb.MsgHeartbeat:
		r.heartbeatAt = r.s.Now()
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		m.Commit = new(r.commit) // raft leaves the field of a response unused
		return
	default:
		return
	}
	c := r.contacts[m.GetTo()]
	c.sentAt = r.s.Now()
	r.contacts[m.GetTo()] = c
}

func (r *Replica) observeReceived(m *pb.Message) {
	c := r.contacts[m.GetFrom()]
	isResponse := m.GetType() == pb.MsgAppResp || m.GetType() == pb.MsgHeartbeatResp
	if isResponse && m.GetTerm() == r.term {
		c.commit = max(c.commit, m.GetCommit())
		c.forgot = false
	}
	r.contacts[m.GetFrom()] = c
	if m.GetType() == pb.MsgPreVote {
		r.Remind(model.ReplicaID(m.GetFrom()))
	}
}

// Remind makes a leader contact a follower that has forgotten it.
func (r *Replica) Remind(follower model.ReplicaID) {
	if r.role != raft.StateLeader {
		return
	}
	// After a restart, the follower may have lost its commit index too.
	r.contacts[uint64(follower)] = contact{forgot: true}
	r.s.Touched(r.cfg.Group.ID)
}

// Settled reports whether a leader has nothing to do until its next event.
func (r *Replica) Settled() bool {
	if r.promising() || !r.reads.idle() || r.handing || r.applied < r.log.last() || !r.hasQuorum() {
		return false
	}
	owed := false
	r.visitDebtors(func(uint64, time.Duration) { owed = true })
	return !owed
}

// Rest tells a settled leader that it will get no Beat for a while.
func (r *Replica) Rest() {
	r.past, r.seen = r.applied, r.applied
	r.beatsWithoutQuorum = 0
	r.commits = commitWatch{}
}

// visitDebtors visits the live followers that owe a response, with the time that it may take on an idle node.
func (r *Replica) visitDebtors(visit func(id uint64, patience time.Duration)) {
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == uint64(r.cfg.Self) || !r.isActive(id) {
			return
		}
		c := r.contacts[id]
		switch {
		case pr.State != tracker.StateReplicate || pr.Match < r.log.last() || c.forgot:
			visit(id, r.cfg.Heartbeat)
		case c.commit < r.commit:
			visit(id, 2*r.cfg.Heartbeat) // the commit notice and its response may each wait for a packet
		}
	})
}

// heartbeatIsDue reports whether an awake leader sends a heartbeat at this beat.
func (r *Replica) heartbeatIsDue() bool {
	if r.beatsWithoutQuorum > 0 {
		return true
	}
	isOverdue := func(id uint64, sentAt model.Mono, patience time.Duration) bool {
		return sentAt == 0 || r.cfg.Liveness.Handled(r.peers[id].Node) >= sentAt.Add(patience)
	}
	due := false
	r.visitDebtors(func(id uint64, patience time.Duration) {
		due = due || isOverdue(id, r.contacts[id].sentAt, patience)
	})
	if !r.reads.idle() && !r.reads.known { // only heartbeats confirm a read
		r.rn.WithProgress(func(id uint64, _ raft.ProgressType, _ tracker.Progress) {
			due = due || (id != uint64(r.cfg.Self) && isOverdue(id, r.heartbeatAt, 0))
		})
	}
	return due
}
