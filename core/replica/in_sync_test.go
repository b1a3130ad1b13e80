package replica

import (
	"testing"
	"time"
)

func TestQuorumCheckLeavesAFollowerInSync(t *testing.T) {
	w := newWorld(t, 3)
	leader := w.elect(1)
	w.run(time.Second)
	for beat := range 20 {
		w.now = w.now.Add(leader.r.cfg.Heartbeat)
		leader.r.Beat()
		if !leader.r.InSync(2) {
			t.Fatalf("the follower is out of sync before it could respond to heartbeat %d", beat)
		}
		leader.drain()
		w.settle()
	}
	w.peers[2].crash()
	w.run(2 * leader.r.cfg.Election)
	if leader.r.InSync(2) || !leader.r.InSync(3) {
		t.Errorf("in sync: the silent follower %v, the other %v", leader.r.InSync(2), leader.r.InSync(3))
	}
}
