package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/model"
)

// commitWatch records the last heartbeat at which a leader had made progress or had nothing to commit.
type commitWatch struct {
	term, applied uint64
	at            model.Mono
}

func (r *Replica) watchCommits() {
	if w := &r.commits; w.term != r.term || w.applied != r.applied || r.applied >= r.log.last() {
		*w = commitWatch{r.term, r.applied, r.s.Now()}
	}
}

// CommitStalledFor returns how long a leader has had durable entries without committing any.
// Call it after Beat or Rest.
func (r *Replica) CommitStalledFor() time.Duration {
	if r.commits.term != r.term {
		return 0
	}
	return r.s.Now().Sub(r.commits.at)
}

// StepDown makes a leader a follower that does not campaign for the given time. Unlike a transfer,
// it needs no replica with the same log, so the next leader may discard uncommitted entries.
func (r *Replica) StepDown(abstain time.Duration) {
	r.becomeFollower()
	r.abstainUntil = r.s.Now().Add(abstain)
}

func (r *Replica) becomeFollower() {
	// Raft has no call for this. A quorum check marks all followers as silent, so a second one fails.
	r.stepLocal(pb.MsgCheckQuorum)
	r.stepLocal(pb.MsgCheckQuorum)
}

// stepLocal steps a message that raft's own ticks would.
func (r *Replica) stepLocal(kind pb.MessageType) {
	r.step(&pb.Message{Type: kind.Enum(), From: new(raft.LocalAppendThread)})
}
