package kafkaleader

import (
	"iter"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// node is n1. It leads one partition with replicas on n1 and n3, and a hidden one.
type node struct {
	fakeCatalog
	now       model.Mono
	down      model.NodeID
	isDeposed bool
	proposals []call.PartitionLeader
	done      func()
}

type fakeCatalog struct {
	grouptest.EmptyCatalog
	brokers []model.Broker
	leader  model.NodeID

	keyOrdered bool // the setting of each topic's subscription
}

const visibleGroup, hiddenGroup model.GroupID = 1000, 1001

func (c *fakeCatalog) Brokers() []model.Broker { return c.brokers }

func (c *fakeCatalog) GroupCount() int { return 2 }

func (c *fakeCatalog) Group(id model.GroupID) (*model.Group, bool) {
	return &model.Group{ID: id, Kind: model.GroupPartition, Topic: model.TopicID(id),
		Replicas: []model.Replica{{Node: "n1"}, {Node: "n3"}}, KafkaLeader: model.KafkaLeader{Node: c.leader}}, true
}

func (c *fakeCatalog) TopicByID(id model.TopicID) (*model.Topic, bool) {
	if id == model.TopicID(hiddenGroup) {
		return &model.Topic{Name: model.ChunkTopicName("t")}, true
	}
	return &model.Topic{Name: "t"}, true
}

func (c *fakeCatalog) SubscriptionsOf(*model.Topic) []*model.Subscription {
	return []*model.Subscription{{Settings: model.SubscriptionSettings{KeyOrdered: c.keyOrdered}}}
}

func (n *node) Now() model.Mono               { return n.now }
func (n *node) Self() model.NodeID            { return "n1" }
func (n *node) Catalog() call.Catalog         { return &n.fakeCatalog }
func (n *node) Leads(model.GroupID) bool      { return !n.isDeposed }
func (n *node) Responds(id model.NodeID) bool { return id != n.down }

func (n *node) LedGroups() iter.Seq[model.GroupID] {
	return slices.Values([]model.GroupID{visibleGroup, hiddenGroup})
}

func (n *node) Propose(command call.Request, done func()) {
	n.proposals, n.done = command.(*call.SetKafkaLeaders).Leaders, done
}

func start(listeners ...model.NodeID) (*node, *Recorder) {
	n := &node{}
	for _, id := range listeners {
		n.brokers = append(n.brokers, model.Broker{Node: id, Address: "h:1"})
	}
	r := NewRecorder(n)
	r.Changed()
	return n, r
}

// expect runs the next comparison, which must name want, or propose nothing if that is empty. The proposal fails.
func (n *node) expect(t *testing.T, r *Recorder, want model.NodeID) {
	t.Helper()
	if r.Next() == model.Never {
		t.Fatal("no comparison is scheduled")
	}
	n.now, n.proposals = r.Next(), nil
	r.Tick()
	var proposals []call.PartitionLeader
	if want != "" {
		proposals = append(proposals, call.PartitionLeader{Group: visibleGroup, Node: want})
	}
	if !slices.Equal(n.proposals, proposals) {
		t.Fatalf("got the proposal %v, want %v", n.proposals, proposals)
	}
	if want == "" {
		return
	}
	r.Changed()
	if r.Next() != model.Never {
		t.Fatal("a second proposal can start before the first has ended")
	}
	n.done()
}

func TestALeaderProposesItselfUntilTheCatalogAgrees(t *testing.T) {
	n, r := start("n1", "n2")
	n.expect(t, r, "n1")
	n.expect(t, r, "n1")
	n.leader = "n1"
	n.expect(t, r, "")
	if r.Next() != model.Never {
		t.Error("the recorder does not rest")
	}
	n.leader = "n2" // a deposed leader's proposal was late
	r.GroupChanged(hiddenGroup)
	n.expect(t, r, "")
	r.GroupChanged(visibleGroup)
	n.expect(t, r, "n1")
}

func TestALeaderWithoutAListenerKeepsAWorkingBroker(t *testing.T) {
	n, r := start("n2", "n3")
	n.expect(t, r, "n3") // it has a replica
	n.leader = "n3"
	n.expect(t, r, "")
	n.down = "n3"
	n.expect(t, r, "n2")
	n.leader, n.down = "n2", ""
	n.expect(t, r, "")
}

func TestALeaderWaitsForTheHandoverOfAPartitionWithKeyOrder(t *testing.T) {
	n, r := start("n1", "n2")
	n.keyOrdered = true
	n.leader = "n2"
	for end := r.Next().Add(handoverWait); r.Next() < end; {
		n.expect(t, r, "")
	}
	n.expect(t, r, "n1")
	n.leader = "n1"
	n.expect(t, r, "")

	n.leader = "n2" // the wait begins again, and ends with the broker
	r.GroupChanged(visibleGroup)
	n.expect(t, r, "")
	n.down = "n2"
	n.expect(t, r, "n1")
}

func TestOnlyTheRecordedBrokerHandsOver(t *testing.T) {
	cases := map[string]struct {
		recorded, down   model.NodeID
		isDeposed, wants bool
	}{
		"it is recorded":        {recorded: "n1", isDeposed: true, wants: true},
		"another is recorded":   {recorded: "n3", isDeposed: true},
		"it leads again":        {recorded: "n1"},
		"the successor is down": {recorded: "n1", down: "n2", isDeposed: true},
	}
	for name, c := range cases {
		n, r := start("n1", "n2", "n3")
		n.leader = c.recorded
		n.down = c.down
		n.isDeposed = c.isDeposed
		r.HandOver([]call.PartitionLeader{{Group: visibleGroup, Node: "n2"}})
		if (len(n.proposals) > 0) != c.wants {
			t.Errorf("%s: got the proposal %v", name, n.proposals)
		}
	}
}

func TestNothingIsRecordedWithoutBrokers(t *testing.T) {
	if _, r := start(); r.Next() != model.Never {
		t.Errorf("a comparison is scheduled at %v", r.Next())
	}
}
