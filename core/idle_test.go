package core

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// raftSent counts the raft messages that go between nodes in a while.
func (r *rig) raftSent(d time.Duration) (n int) {
	r.t.Helper()
	var k Skimmer
	r.stop = func(_ *rigNode, e Effect) bool {
		if s, ok := e.(Send); ok {
			heads, err := k.Packet(slices.Concat(s.Data...))
			if err != nil {
				r.t.Fatal(err)
			}
			n += len(heads)
		}
		return false
	}
	r.run(d)
	r.stop = nil
	return n
}

// terms lists each group's term and leader as a node knows them.
func (n *rigNode) terms() (terms []uint64, leaders []model.NodeID) {
	for _, m := range n.s.members {
		leader, _ := m.r.LeaderNode()
		terms, leaders = append(terms, m.r.View().Term), append(leaders, leader)
	}
	return terms, leaders
}

// Groups that nobody uses cost no raft message, keep their
// leaders, and get others as fast as those in use when a node hangs.
func TestIdleGroupsAreQuietAndFailOver(t *testing.T) {
	const partitions = 100
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", partitions, 3)
	r.run(15 * time.Second) // leaders are where placement wants them
	before, _ := r.nodes["n1"].terms()
	if n := r.raftSent(10 * time.Second); n > 0 {
		t.Errorf("%d raft messages in ten seconds without load", n)
	}
	if after, _ := r.nodes["n1"].terms(); !slices.Equal(before, after) {
		t.Errorf("idle groups went from terms %v to %v", before, after)
	}

	r.cut = func(from, to model.NodeID) bool { return from == "n2" || to == "n2" } // and no stream breaks
	r.run(time.Second)
	for _, id := range []model.NodeID{"n1", "n3"} {
		if _, leaders := r.nodes[id].terms(); slices.Contains(leaders, "n2") || slices.Contains(leaders, "") {
			t.Errorf("a second after n2 was heard last, the leaders are to %s %v", id, leaders)
		}
	}
}

// A node that is heard, but does not lead a group any more, is not taken for its
// leader for long.
func TestALeaderThatIsNoneIsFoundOut(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 10, 3)
	r.run(15 * time.Second)
	n2 := r.nodes["n2"].s
	var lost []model.GroupID
	for _, m := range slices.Clone(n2.members) {
		if m.r.IsLeader() && m.id != model.MetaGroup && len(lost) == 0 {
			lost = append(lost, m.id)
			n2.endMember(m)
		}
	}
	r.run(1200 * time.Millisecond)
	for _, g := range lost {
		if n, ok := r.nodes["n1"].s.byGroup[g].r.LeaderNode(); !ok || n == "n2" {
			t.Errorf("group %d is led by %q, known: %v", g, n, ok)
		}
	}
	if len(lost) == 0 {
		t.Error("n2 led nothing")
	}
}

// At any age of a pause, followers keep a leader that is there, and an isolated leader steps down.
func TestPausesCauseNoElections(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 20, 3)
	r.run(15 * time.Second)
	_, leaders := r.nodes["n1"].terms()
	for _, idle := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second, 9 * time.Second} {
		r.publish("n1", "orders", "wakes a group")
		for range idle / (20 * time.Millisecond) {
			r.run(20 * time.Millisecond)
			for _, id := range r.names {
				if _, known := r.nodes[id].terms(); !slices.Equal(known, leaders) {
					t.Fatalf("%s knows the leaders %v instead of %v", id, known, leaders)
				}
			}
		}
	}
	r.cut = func(from, to model.NodeID) bool { return from == "n2" || to == "n2" }
	r.run(3 * time.Second)
	if _, known := r.nodes["n2"].terms(); slices.Contains(known, "n2") {
		t.Errorf("three seconds after its isolation, n2 knows the leaders %v", known)
	}
}

// After a long turn, the peers' heartbeats can still lie unread in the sockets.
func TestALongTurnIsNotHeldAgainstThePeers(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 3, 3)
	r.run(15 * time.Second)
	n := r.nodes["n1"]
	const turn = 600 * time.Millisecond
	r.now = r.now.Add(turn)
	n.step(Tick{Behind: turn - n.s.cfg.Timing.Heartbeat})
	n.step(Tick{})
	for _, p := range n.s.peers.all {
		if !p.isLive() {
			t.Errorf("%s counts as %v", p.node.ID, p.liveness.State())
		}
	}
}
