package replica

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/model"
)

// change has every replica know of a change of members, as the catalog tells it.
func (w *world) change(c model.Change) {
	c.ID = 1
	w.group.Change = c
	for _, id := range w.ids {
		if p := w.peers[id]; p.r != nil {
			p.r.SetGroup(w.group)
		}
	}
}

// carry takes the change on until the leader says what is wanted.
func (w *world) carry(want Progress) {
	w.t.Helper()
	for range 200 {
		if w.leader().r.Carry(w.group.Change, false) == want {
			return
		}
		w.leader().drain()
		w.run(50 * time.Millisecond)
	}
	p := w.leader()
	w.t.Fatalf("never got to %d; members %v", want, p.r.conf)
}

func (w *world) members(voters, learners []uint64) {
	w.t.Helper()
	w.run(300 * time.Millisecond)
	c := w.leader().r.conf
	v, l := slices.Sorted(slices.Values(c.GetVoters())), slices.Sorted(slices.Values(c.GetLearners()))
	if !slices.Equal(v, voters) || !slices.Equal(l, learners) || len(c.GetVotersOutgoing()) != 0 {
		w.t.Fatalf("members are %v", c)
	}
}

// A leader that was handing over when the joint membership came into force, to
// one that never took over, leaves it though nothing else happens in the group.
func TestALeaderThatDidNotHandOverLeavesTheJointMembership(t *testing.T) {
	w := newWorld(t, 3)
	w.fill(w.elect(1), 5)
	w.change(model.Change{Add: model.Replica{ID: 4, Node: "d", Disk: 1, Joined: true}, Remove: 3})
	w.start(4)
	lead := w.leader()
	for len(lead.r.conf.GetLearners()) == 0 || !lead.r.caughtUp(4) {
		lead.r.Carry(w.group.Change, false)
		lead.drain()
		w.run(50 * time.Millisecond)
	}
	w.lose = func(m *pb.Message) bool { return m.GetType() == pb.MsgTimeoutNow }
	lead.r.Carry(w.group.Change, false)
	lead.drain()
	if !lead.r.TransferTo(2) {
		t.Fatal("it does not hand over")
	}
	w.run(2 * time.Second)
	if w.leader() != lead || len(lead.r.conf.GetVotersOutgoing()) == 0 {
		t.Fatal("it is not in the joint membership any more: this trap is gone")
	}
	w.carry(ChangeDone)
	w.members([]uint64{1, 2, 4}, nil)
}

// A replica that moves to another node learns first, and is swapped in by one
// joint change: never is there one voter fewer.
func TestMove(t *testing.T) {
	w := newWorld(t, 3)
	w.fill(w.elect(1), 5)
	w.change(model.Change{Add: model.Replica{ID: 4, Node: "d", Disk: 1, Joined: true}, Remove: 3})
	lead := w.leader()
	for range 20 { // its node is not there yet: it stays a learner
		if lead.r.Carry(w.group.Change, false) != ChangePending {
			t.Fatal("done without the new replica")
		}
		lead.drain()
		w.run(50 * time.Millisecond)
	}
	w.members([]uint64{1, 2, 3}, []uint64{4})
	p := w.start(4)
	w.carry(ChangeDone)
	w.members([]uint64{1, 2, 4}, nil)
	w.fill(w.leader(), 3)
	w.agree()
	if len(p.m.applied) != 8 || !p.r.hasSelf() {
		t.Fatalf("the new replica applied %d entries", len(p.m.applied))
	}
	if w.peers[3].r.IsLeader() {
		t.Fatal("the removed replica leads")
	}
}

// A leader can be moved away, too.
func TestMoveTheLeader(t *testing.T) {
	w := newWorld(t, 3)
	w.fill(w.elect(1), 5)
	w.change(model.Change{Add: model.Replica{ID: 4, Node: "d", Disk: 1, Joined: true}, Remove: 1})
	w.start(4)
	for range 100 {
		lead := w.leader()
		if lead.r.Carry(w.group.Change, false) == ChangeDone {
			break
		}
		lead.drain()
		w.run(50 * time.Millisecond)
	}
	w.members([]uint64{2, 3, 4}, nil)
	if w.leader().id == 1 {
		t.Fatal("the removed leader leads")
	}
}

// oneIsOut is a group whose third replica is replaced on its own node: the old one is
// out, and meta does not know yet.
func oneIsOut(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, 3)
	w.fill(w.elect(1), 5)
	w.peers[3].crash()
	w.change(model.Change{Add: model.Replica{ID: 103, Node: "c", Disk: 2, Joined: true}, Remove: 3})
	w.carry(ChangeRemoved)
	return w
}

// One that is replaced on its own node is out before the new one begins: a node
// must not hold two, and a voter that lost its log must not vote.
func TestReplaceOnTheSameNode(t *testing.T) {
	w := oneIsOut(t)
	w.members([]uint64{1, 2}, []uint64{103})
	for range 5 {
		if got := w.leader().r.Carry(w.group.Change, false); got != ChangeRemoved {
			t.Fatalf("goes on (%d) before meta knows", got)
		}
	}
	c := w.group.Change
	c.Removed = true
	w.change(c)
	w.start(103)
	w.carry(ChangeDone)
	w.members([]uint64{1, 2, 103}, nil)
	w.fill(w.leader(), 1)
	w.agree()
}

func TestRemoveAndAddALearner(t *testing.T) {
	w := newWorld(t, 5)
	w.fill(w.elect(1), 2)
	w.change(model.Change{Remove: 5})
	w.carry(ChangeDone)
	w.members([]uint64{1, 2, 3, 4}, nil)
	w.change(model.Change{Add: model.Replica{ID: 6, Node: "f", Disk: 1, Joined: true, Learner: true}})
	w.start(6)
	w.carry(ChangeDone)
	w.members([]uint64{1, 2, 3, 4}, []uint64{6})
}

// Only one change at a time, and none by who does not lead.
func TestChangesWait(t *testing.T) {
	w := newWorld(t, 3)
	p := w.elect(1)
	c := model.Change{ID: 1, Remove: 3}
	if w.peers[2].r.Carry(c, false) != ChangePending || w.peers[2].r.confIndex != 0 {
		t.Fatal("a follower proposes changes")
	}
	if p.r.Carry(c, false); !p.r.changing() {
		t.Fatal("nothing was proposed")
	}
	p.drain()
	at := p.r.confIndex
	if at == 0 || !p.r.changing() {
		t.Fatal("nothing was proposed")
	}
	if p.r.Carry(c, false) != ChangePending || p.r.confIndex != at {
		t.Fatal("a second change while one is under way")
	}
}

func TestTransferWaitsForAFollowerThatIsUpToDate(t *testing.T) {
	w := newWorld(t, 3)
	p := w.elect(1)
	w.fill(p, 3)
	if p.r.TransferTo(1) || p.r.TransferTo(9) || w.peers[2].r.TransferTo(3) {
		t.Fatal("handed over to itself, to nobody, or by a follower")
	}
	p.r.Propose([]byte{1})
	if p.r.TransferTo(2) {
		t.Fatal("handed over with a proposal under way")
	}
	w.run(200 * time.Millisecond)
	if !p.r.TransferTo(2) || p.r.Propose([]byte{2}) {
		t.Fatal("not handed over, or still taking proposals")
	}
	p.drain()
	w.run(time.Second)
	if !w.peers[2].r.Leading() {
		t.Fatal("the other does not lead")
	}
}

// A change whose new folder is no more is given up, once raft has applied that it
// is no member: until then another leader might be promoting it.
func TestGiveUp(t *testing.T) {
	for _, began := range []bool{false, true} {
		w := newWorld(t, 3)
		p := w.elect(1)
		w.fill(p, 3)
		w.change(model.Change{Add: model.Replica{ID: 4, Node: "d", Disk: 1, Joined: true}, Remove: 3})
		if began {
			p.r.Carry(w.group.Change, false)
			p.drain()
			w.members([]uint64{1, 2, 3}, []uint64{4})
		}
		if p.r.Carry(w.group.Change, true) != ChangePending || p.r.Carry(w.group.Change, true) != ChangePending {
			t.Fatal("given up before it is applied")
		}
		p.drain()
		w.run(300 * time.Millisecond)
		if p.r.Carry(w.group.Change, true) != ChangeGivenUp {
			t.Fatal("not given up")
		}
		w.members([]uint64{1, 2, 3}, nil)
	}
}

// A removal that nobody follows can be given up, too, and takes nobody out.
func TestARemovalIsGivenUp(t *testing.T) {
	w := newWorld(t, 3)
	p := w.elect(1)
	w.fill(p, 3)
	w.change(model.Change{Remove: 3})
	for range 2 {
		if p.r.Carry(w.group.Change, true) != ChangePending {
			t.Fatal("given up before it is applied")
		}
	}
	p.drain()
	w.run(300 * time.Millisecond)
	if got := p.r.Carry(w.group.Change, true); got != ChangeGivenUp {
		t.Fatalf("says %d", got)
	}
	w.members([]uint64{1, 2, 3}, nil)
}

// The new folder is gone before meta was told that the old replica is out: meta hears
// that first, or it would count a member that is none.
func TestGiveUpSaysWhoIsOut(t *testing.T) {
	w := oneIsOut(t)
	last := ChangePending
	for range 10 {
		if last = w.leader().r.Carry(w.group.Change, true); last != ChangePending {
			break
		}
		w.leader().drain()
		w.run(100 * time.Millisecond)
	}
	if last != ChangeRemoved {
		t.Fatalf("says %d", last)
	}
	c := w.group.Change
	c.Removed = true
	w.change(c)
	if got := w.leader().r.Carry(c, true); got != ChangeGivenUp {
		t.Fatalf("then says %d", got)
	}
	w.members([]uint64{1, 2}, nil)
}

// Once a change of members is said to be done, the one that is out may go for good: who is
// left can lead after a power cut, although a commit index is not synced as a rule.
func TestWhoIsLeftLeadsAfterAPowerCut(t *testing.T) {
	w := newWorld(t, 1)
	w.fill(w.elect(1), 5)
	w.change(model.Change{Add: model.Replica{ID: 4, Node: "d", Disk: 1, Joined: true}, Remove: 1})
	w.start(4)
	for range 200 {
		lead := w.leader()
		if lead.id == 4 || !lead.r.TransferTo(4) {
			if lead.r.Carry(w.group.Change, false) == ChangeDone {
				break
			}
		}
		lead.drain()
		w.run(50 * time.Millisecond)
	}
	w.peers[1].crash()
	w.peers[4].crash()
	w.start(4)
	w.run(5 * time.Second)
	if !w.peers[4].r.IsLeader() {
		t.Fatalf("members are %v", w.peers[4].r.conf)
	}
}

// What a leader writes is sent before it is durable there. One of two voters that is out,
// and knows it, must not have more of the log than the other has after a power cut.
func TestNothingFollowsTheRemovalOfOneOfTwo(t *testing.T) {
	w := newWorld(t, 2)
	p := w.elect(2)
	w.fill(p, 3)
	w.change(model.Change{Remove: 1})
	p.r.Carry(w.group.Change, false)
	p.drain()
	removal := len(p.journal)
	p.propose(9)
	p.sync(removal - p.durable) // and not what follows it
	w.deliver()
	w.peers[1].sync(-1)
	for _, m := range w.sent {
		p.r.Step(m)
	}
	w.sent = nil
	p.r.Beat() // tells what is committed, before the leader applies it
	p.drain()
	w.deliver()
	if w.peers[1].r.hasSelf() {
		t.Fatal("the removal is not known where it counts")
	}
	p.crash()
	w.start(2)
	w.run(5 * time.Second)
	if !w.peers[2].r.IsLeader() {
		t.Fatalf("nobody leads; members are %v", w.peers[2].r.conf)
	}
}
