package core

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Segments go only once the journal says durably that the replica is gone:
// recovery would miss them otherwise.
func TestACrashBetweenDropAndRemoval(t *testing.T) {
	r := newRig(t, 1, Limits{CheckpointBytes: 1})
	r.startAll()
	n := r.nodes["n1"]
	r.createTopic("orders", 1, 1)
	r.publish("n1", "orders", "m0")
	r.checkpoint(n)
	crashed := false
	r.stop = func(n *rigNode, e Effect) bool {
		reset, ok := e.(SegmentReset)
		crashed = crashed || ok && reset.Remove
		return ok && reset.Remove
	}
	n.step(Request{ID: 1, Call: &call.Admin{Request: &call.DeleteTopic{Name: "orders"}}, Deadline: r.now.Add(time.Minute)})
	for range 100 {
		if r.run(10 * time.Millisecond); crashed {
			break
		}
	}
	if !crashed {
		t.Fatal("the segments were never removed")
	}
	r.stop = nil
	n.start() // fails the test if segments are missing
	r.run(time.Second)
	if n.s.Replica(firstPartition) != nil || len(n.stores) != 0 {
		t.Fatal("the replica came back for good")
	}
}

// A replica that is dropped and comes again in one step begins its segments
// behind the removal of the old ones.
func TestDroppedAndCreatedInOneStep(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	n := r.nodes["n1"]
	r.createTopic("orders", 1, 1)
	r.publish("n1", "orders", "m0")
	m := n.s.byGroup[firstPartition]
	g := *n.s.mustGroup(t, firstPartition)
	n.hold = true
	n.s.Step(r.instant(), Tick{})
	n.s.effects = nil
	n.s.dropMembers([]*member{m}, n.s.follower.version)
	n.s.follower.followCatalog()
	if n.s.byGroup[g.ID] != nil {
		t.Fatal("the next replica is here before the old one's end is durable")
	}
	for _, e := range n.s.effects {
		if _, ok := e.(SegmentReset); ok {
			t.Fatal("segments went before the end of the replica was durable")
		}
	}
	n.sequence = n.s.journal.sequence
	n.step(JournalDone{Upto: n.sequence})
	if n.s.byGroup[g.ID] == nil || count[SegmentReset](n) != 1 {
		t.Fatal("the next replica did not come")
	}
}

func (s *Shard) mustGroup(t *testing.T, id model.GroupID) *model.Group {
	g, ok := s.meta.Catalog().Group(id)
	if !ok {
		t.Fatalf("group %d is not in the catalog", id)
	}
	return g
}

// What a replica still held when it was dropped is answered and forgotten.
func TestADroppedReplicaHoldsNoCalls(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	n := r.nodes["n1"]
	r.createTopic("orders", 1, 1)
	n.step(Request{ID: 77, Deadline: r.now.Add(5 * time.Second),
		Call: &call.Fetch{Topic: "orders", Wait: 4 * time.Second}})
	r.until("a waiting call", func() bool { return len(n.s.calls.refs) == 1 })
	if _, err := r.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "orders"}}); err != nil {
		t.Fatal(err)
	}
	r.run(6 * time.Second)
	if len(n.s.calls.refs) != 0 || len(n.s.calls.asked) != 0 || len(n.s.reader.reads) != 0 {
		t.Fatalf("%d refs, %d asks, %d reads are left", len(n.s.calls.refs), len(n.s.calls.asked), len(n.s.reader.reads))
	}
	if n.replies[77].Err == nil {
		t.Fatal("the fetch was not refused")
	}
}

// Who leads goes on to for a while before it hands over to the preferred leader: what
// took leadership from that one may not be over.
func TestThePreferredLeaderWaitsItsTurn(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "m")
	g := r.nodes["n1"].s.Replica(firstPartition).Group()
	leads := func(i int) bool { return r.nodes[g.Replicas[i].Node].s.Replica(firstPartition).Leading() }
	r.until("the preferred one to lead", func() bool { return leads(0) })
	for range 2 {
		r.run(balanceAfter + time.Second)
		r.nodes[g.Replicas[0].Node].s.Replica(firstPartition).TransferTo(g.Replicas[1].ID)
		r.until("another one to lead", func() bool { return leads(1) })
		if r.run(balanceAfter / 2); !leads(1) {
			t.Fatal("it handed over at once")
		}
		r.until("it to hand over", func() bool { return leads(0) })
	}
}

// One node founds, two join, the first is lost for good: cursors are there as topics are.
func TestAGrownClusterSurvivesItsFounder(t *testing.T) {
	r := newRig(t, 3, Limits{})
	peers := r.cfg.Peers
	r.cfg.Peers = peers[:1]
	r.nodes["n1"].start()
	r.until("a founding", func() bool { return r.nodes["n1"].s.Ready() })
	r.cfg.Peers = peers
	r.nodes["n2"].start()
	r.nodes["n3"].start()
	n1 := r.nodes["n1"]
	r.until("all to be at rest", func() bool {
		return len(n1.s.Nodes()) == 3 && !slices.ContainsFunc(n1.s.Catalog().Groups(),
			func(g *model.Group) bool { return g.Change.ID != 0 })
	})
	r.createTopic("orders", 1, 3)
	if _, err := r.call("n1", &call.CreateSubscriptionCall{Topic: "orders", Name: "mail"}); err != nil {
		t.Fatal(err)
	}
	n1.crash()
	r.run(5 * time.Second)
	if _, err := r.call("n2", &call.GetSubscription{Subscription: "orders/mail"}); err != nil {
		t.Fatalf("without its founder: %v", err)
	}
}

// A member that the catalog named once and names no more is taken out by whoever leads. One
// that it never heard of may be a later catalog's.
func TestMembersThatNobodyNamesAreTakenOut(t *testing.T) {
	r := newRig(t, 4, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "a")
	g := *r.nodes["n1"].s.mustGroup(t, firstPartition)
	to := slices.IndexFunc(r.names, func(id model.NodeID) bool {
		return !slices.ContainsFunc(g.Replicas, func(m model.Replica) bool { return m.Node == id })
	})
	old := g.Replicas[2]
	move := &call.MovePartition{Topic: "orders", From: old.Node, To: r.names[to]}
	if _, err := r.call("n1", &call.Admin{Request: move}); err != nil {
		t.Fatal(err)
	}
	var lead *member
	r.until("the move to end", func() bool {
		for _, id := range r.names {
			if m := r.nodes[id].s.byGroup[firstPartition]; m != nil && m.r.Leading() {
				lead = m
			}
		}
		return lead != nil && lead.r.Group().Change.ID == 0 && !lead.r.Has(old.ID)
	})
	unheard := model.Replica{ID: 1 << 30, Node: old.Node, Disk: old.Disk}
	for i, add := range []model.Replica{old, unheard} {
		add.Learner, add.Joined = true, true
		r.until("one more member", func() bool {
			lead.r.Carry(model.Change{ID: uint64(1000 + i), Add: add}, false)
			r.nodes[lead.s.cfg.Self].step(Tick{})
			return lead.r.Has(add.ID)
		})
		if add.ID == old.ID {
			r.until("it to be out", func() bool { return !lead.r.Has(old.ID) })
		}
	}
	if r.run(10 * time.Second); !lead.r.Has(unheard.ID) {
		t.Fatal("a member of a later catalog was taken out")
	}
}
