package replica

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A follower applies a promotion only when it learns that the entry is committed. Until
// then it counts two voters, and needs the leader's vote to elect a successor.
func TestCompletedPromotionSurvivesLossOfTheLeader(t *testing.T) {
	w := oneIsOut(t)
	c := w.group.Change
	c.Removed = true
	w.change(c)
	w.start(103)
	leader := w.leader()
	w.lose = func(m *pb.Message) bool { // messages that only announce the commit index
		promoted := slices.Contains(leader.r.conf.GetVoters(), 103)
		return promoted && m.GetFrom() == leader.id && len(m.GetEntries()) == 0
	}
	w.carry(ChangeDone)
	leader.crash()
	w.lose = nil
	w.run(5 * time.Second)
	if other := w.peers[3-leader.id]; !other.r.IsLeader() && !w.peers[103].r.IsLeader() {
		t.Fatalf("no leader was elected; the remaining follower has membership %v", other.r.conf)
	}
}
