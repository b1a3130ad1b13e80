package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const catchUpPartition model.GroupID = 7

type fakeCatalog struct {
	call.Catalog
	version uint64
	change  model.Change
	isLost  bool
}

func (c fakeCatalog) Nodes() []*model.Node {
	if c.isLost {
		return []*model.Node{{ID: "a", Disk: 2}, {ID: "b", Disk: 2}}
	}
	return nil
}

func (c fakeCatalog) Version() uint64 { return c.version }

func (c fakeCatalog) Groups() []*model.Group {
	replicas := []model.Replica{{ID: 1, Node: "a"}, {ID: 2, Node: "b"}, {ID: 3, Node: "c"}}
	return []*model.Group{{ID: catchUpPartition, Replicas: replicas, Change: c.change}}
}

// fakeNode is node "a". The metadata leader has version 5.
type fakeNode struct {
	now               model.Mono
	version           uint64
	change            model.Change
	isAlone, isBroken bool
	isWiped, isLost   bool
	missing           []model.NodeID
	refusal           *model.Error
	responses         []func()
}

func (n *fakeNode) Now() model.Mono  { return n.now }
func (*fakeNode) Self() model.NodeID { return "a" }
func (n *fakeNode) Catalog() call.Catalog {
	return fakeCatalog{version: n.version, change: n.change, isLost: n.isLost}
}
func (*fakeNode) Leads(model.GroupID) bool { return false }
func (n *fakeNode) IsUp(r model.Replica) bool {
	return (r.Node == "a" && !n.isWiped) || (r.Node != "a" && !n.isAlone)
}
func (*fakeNode) Follows(model.GroupID) bool     { return true }
func (n *fakeNode) IsDamaged(model.GroupID) bool { return n.isBroken }

func (n *fakeNode) Call(g model.GroupID, _ call.Request, then func(call.Response, *model.Error)) {
	n.responses = append(n.responses, func() {
		switch {
		case g == model.MetaGroup:
			then(&call.Done{MapVersion: 5}, nil)
		case n.refusal != nil:
			then(nil, n.refusal)
		default:
			then(&call.Located{Missing: n.missing}, nil)
		}
	})
}

func (n *fakeNode) run(t *catchUpTracker, d time.Duration) {
	for end := n.now.Add(d); n.now < end; n.now = n.now.Add(50 * time.Millisecond) {
		t.Tick()
		responses := n.responses
		n.responses = nil
		for _, respond := range responses {
			respond()
		}
	}
}

func TestReadiness(t *testing.T) {
	self := []model.NodeID{"a"}
	noLeader := model.Errorf(model.Unavailable, "no leader")
	rebuild := model.Change{Add: model.Replica{ID: 4, Node: "a"}, Remove: 1}
	for name, c := range map[string]struct {
		node         fakeNode
		soon, atLast bool
	}{
		"in sync":                        {fakeNode{version: 5}, true, true},
		"another replica is behind":      {fakeNode{version: 5, missing: []model.NodeID{"b"}}, true, true},
		"only the leader knows of a lag": {fakeNode{version: 5, missing: self}, false, false},
		"a rebuild":                      {fakeNode{version: 5, change: rebuild}, false, false},
		"wiped, and no quorum":           {fakeNode{version: 5, isWiped: true, isAlone: true}, false, false},
		"wiped, in a lost group":         {fakeNode{version: 5, isWiped: true, isLost: true}, true, true},
		"an old catalog":                 {fakeNode{version: 4}, false, false},
		"no leader":                      {fakeNode{version: 5, refusal: noLeader}, false, false},
		"no quorum":                      {fakeNode{version: 5, isAlone: true}, false, true},
		"damage that awaits its repair":  {fakeNode{version: 5, missing: self, isBroken: true}, true, true},
	} {
		tracker := newCatchUpTracker(&c.node)
		c.node.run(tracker, time.Second)
		soon := tracker.IsReady()
		c.node.run(tracker, time.Minute)
		if soon != c.soon || tracker.IsReady() != c.atLast {
			t.Errorf("%s: ready after a second: %t, and after a minute: %t", name, soon, tracker.IsReady())
		}
	}
}

func TestALossOfQuorumDoesNotExcuseAKnownLag(t *testing.T) {
	n := &fakeNode{version: 5, missing: []model.NodeID{"a"}}
	tracker := newCatchUpTracker(n)
	n.run(tracker, time.Second)
	n.isAlone = true
	n.run(tracker, time.Minute)
	if tracker.IsReady() {
		t.Error("the node is ready")
	}
	n.isAlone, n.missing = false, nil
	n.run(tracker, time.Second)
	if !tracker.IsReady() {
		t.Error("the node is not ready after it has caught up")
	}
}

func TestAReadyNodeStaysReady(t *testing.T) {
	n := &fakeNode{version: 5}
	tracker := newCatchUpTracker(n)
	n.run(tracker, time.Second)
	n.missing = []model.NodeID{"a"}
	n.run(tracker, time.Minute)
	if !tracker.IsReady() || tracker.Next() != model.Never {
		t.Errorf("ready: %t, next pass at %v", tracker.IsReady(), tracker.Next())
	}
}
