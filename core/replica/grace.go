package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// grace returns how much longer than the election timeout a replica may be silent.
func (r *Replica) grace(id uint64) time.Duration {
	if r.cfg.Grace == nil || id == raft.None {
		return 0
	}
	return r.cfg.Grace(r.peers[id].Node)
}

// excuseSilence keeps a leader from stepping down while its followers are within their grace. Raft's
// quorum check has a fixed period, so it is given a heartbeat response in their name. That confirms
// no read and no entry: only the moment of stepping down depends on it.
func (r *Replica) excuseSilence() {
	var excused []uint64
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.RecentActive {
			return
		}
		silent := r.s.Now().Sub(r.heard[id])
		if grace := r.grace(id); grace > 0 && silent > 2*r.cfg.Heartbeat && silent < grace {
			excused = append(excused, id)
		}
	})
	for _, id := range excused {
		r.step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &id, To: new(uint64(r.cfg.Self)), Term: new(r.term)})
	}
}

// isActive reports whether a follower responds to its leader. Each of raft's quorum checks clears RecentActive until
// the next response, so the response to the heartbeat before counts too.
func (r *Replica) isActive(id uint64, pr *tracker.Progress) bool {
	return pr.RecentActive || r.heard[id] >= r.previousBeatAt
}
