package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tapedeck/tapedeck/core/model"
)

// An idle group's heartbeats back off. The pause before the next one is as long as the group has been idle,
// between one and maxPauseTimeouts election timeouts. Meanwhile a follower takes any packet from the leader's
// node as contact, for a period that grows likewise and always exceeds the pause.
//
// The failure of a node is therefore noticed as fast as in a busy group. A leader that steps down on a
// running node tells its followers, with MsgForgetLeader. Only timing depends on any of this.

// maxPauseTimeouts bounds the pause between a group's heartbeats, in election timeouts.
const maxPauseTimeouts = 8

// activity is the state of the backoff.
type activity struct {
	// since is when the group became idle. On a leader it is never earlier than on a follower.
	since model.Mono
	// contactedAt is when a leader last sent entries or a heartbeat to all followers; 0: a heartbeat is due.
	contactedAt model.Mono
}

func (r *Replica) backsOff() bool { return r.cfg.BacksOff != nil && r.cfg.BacksOff() }

// observeSent and observeReceived end the backoff unless the message belongs to a heartbeat.
func (r *Replica) observeSent(m *pb.Message) {
	if m.GetType() == pb.MsgApp || m.GetType() == pb.MsgSnap {
		r.activity.since = r.s.Now()
	}
}

func (r *Replica) observeReceived(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgSnap, pb.MsgAppResp:
		r.activity.since = r.s.Now()
	case pb.MsgPreVote:
		if r.role == raft.StateLeader { // a follower has forgotten it
			r.activity = activity{since: r.s.Now()}
		}
	}
}

// SkipBeat reports whether a settled leader's heartbeat can wait for another election timeout. reachable says that
// the nodes of all replicas are responding; otherwise the leader must find out soon whether it still has a quorum.
func (r *Replica) SkipBeat(reachable bool) bool {
	r.watchCommits()
	a, now := &r.activity, r.s.Now()
	if !reachable || !r.backsOff() {
		a.since = now
		return false
	}
	pause := min(a.contactedAt.Sub(a.since), maxPauseTimeouts*r.cfg.Election)
	// The turns come a little late, which must not cost a whole one.
	latest := a.contactedAt.Add(max(pause, r.cfg.Election) + r.cfg.Heartbeat)
	return a.contactedAt != 0 && now.Add(r.cfg.Election) < latest
}

// Settled reports whether all replicas have the leader's whole log, and no read or transfer waits for them.
// Heartbeats then only keep the followers from electing another leader.
func (r *Replica) Settled() bool {
	if r.promising() || !r.reads.idle() || r.handing {
		return false
	}
	if r.settled != r.log.last() {
		r.observeProgress()
	}
	return r.settled == r.log.last()
}

func (r *Replica) observeProgress() {
	r.settled = r.log.last()
	r.rn.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State != tracker.StateReplicate || pr.Match != r.log.last() {
			r.settled = 0
		}
	})
}

// toleratedPause returns how long after an election timeout a follower waits for its group's next heartbeat.
func (r *Replica) toleratedPause() time.Duration {
	idle := r.s.Now().Sub(r.activity.since)
	pause := min(idle, maxPauseTimeouts*r.cfg.Election) * 3 / 2
	if pause <= r.cfg.Election || !r.backsOff() {
		return r.cfg.Election
	}
	return pause
}

// announceStepDown tells the followers that no heartbeat will end the current pause.
func (r *Replica) announceStepDown() {
	if !r.backsOff() {
		return
	}
	for _, p := range r.cfg.Group.Replicas {
		if p.ID != r.cfg.Self {
			r.send(&pb.Message{Type: pb.MsgForgetLeader.Enum(), To: new(uint64(p.ID)), From: new(uint64(r.cfg.Self)),
				Term: new(r.term)})
		}
	}
}

// leaderSteppedDown leaves a successor the usual time to make contact.
func (r *Replica) leaderSteppedDown(m *pb.Message) {
	if m.GetFrom() != r.lead || m.GetTerm() != r.term {
		return
	}
	r.activity.since = r.s.Now()
	r.clock.vouchedTo = min(r.clock.vouchedTo, r.s.Now().Add(r.cfg.Election))
	r.s.Touched(r.cfg.Group.ID) // its deadline has moved
}

// VouchedDeadline is Deadline for as long as the leader's node is heard within each election timeout.
func (r *Replica) VouchedDeadline() model.Mono {
	if r.role != raft.StateFollower || r.clock.ranOut {
		return r.Deadline()
	}
	return max(r.Deadline(), r.clock.vouchedTo)
}
