package core

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// releasedFollower is the election timer of release 0.5.0, which is less patient than that of this code.
type releasedFollower struct{ idleSince, forgetAt model.Mono }

func (f *releasedFollower) receive(now model.Mono, kind pb.MessageType, timeout time.Duration) {
	if kind == pb.MsgApp {
		f.idleSince = now
	}
	f.forgetAt = now.Add(timeout + max(timeout, min(now.Sub(f.idleSince), 8*timeout)*3/2))
}

// Until the upgrade, a leader's heartbeats must satisfy the followers of earlier releases: in an idle group, after a
// message, and in one whose leader is woken all the time by requests that need no raft message.
func TestLeadersSatisfyReleasedFollowers(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.cfg.MaxVersion = compat.V5
	r.startAll()
	r.createTopic("orders", 9, 3)
	r.run(15 * time.Second)
	followers := map[uint64]*releasedFollower{}
	var skimmer Skimmer
	heartbeats := 0
	r.stop = func(_ *rigNode, e Effect) bool {
		send, _ := e.(Send)
		heads, _ := skimmer.Packet(slices.Concat(send.Data...))
		for _, m := range heads {
			if m.Group < firstPartition || (m.Type != pb.MsgApp && m.Type != pb.MsgHeartbeat) {
				continue
			}
			if followers[m.To] == nil {
				followers[m.To] = &releasedFollower{}
			}
			followers[m.To].receive(r.now, m.Type, r.cfg.WithDefaults().Timing.Election)
			heartbeats++
		}
		return false
	}
	r.run(3 * time.Second)
	leader, _ := r.nodes["n1"].s.Replica(firstPartition).LeaderNode()
	for i := range uint64(400) {
		if i%200 == 0 {
			r.publish("n1", "orders", "m")
		}
		r.nodes[leader].s.runQueue.touch(r.nodes[leader].s.byGroup[firstPartition])
		r.nodes[leader].step(Request{ID: i, Call: &call.GetCluster{}, Deadline: model.Never})
		r.run(50 * time.Millisecond)
		for id, f := range followers {
			if r.now >= f.forgetAt {
				t.Fatalf("replica %d would forget its leader in round %d", id, i)
			}
		}
	}
	if len(followers) != 18 || heartbeats > 400 {
		t.Errorf("%d followers got %d messages", len(followers), heartbeats)
	}
}
