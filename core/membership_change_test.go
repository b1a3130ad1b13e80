package core

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (r *rig) mustAdmin(via model.NodeID, request call.Request) {
	r.t.Helper()
	if _, err := r.call(via, &call.Admin{Request: request}); err != nil {
		r.t.Fatalf("%T: %v", request, err)
	}
}

// waitForLeader returns the running node that leads a group.
func (r *rig) waitForLeader(g model.GroupID) (leader *rigNode) {
	r.t.Helper()
	r.until("a leader", func() bool {
		for _, id := range r.names {
			if n := r.nodes[id]; n.s != nil && n.s.byGroup[g] != nil && n.s.byGroup[g].r.Leading() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// otherNodes lists the nodes except one.
func (r *rig) otherNodes(except model.NodeID) []model.NodeID {
	return slices.DeleteFunc(slices.Clone(r.names), func(id model.NodeID) bool { return id == except })
}

// The new replica can never catch up, and a group has only one change at a time.
func TestMoveEndsWhenItsTargetDirectoryIsWiped(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 1)
	source := r.waitForLeader(firstPartition)
	target := r.nodes[r.otherNodes(source.id)[0]]
	target.crash()
	r.mustAdmin(source.id, &call.MovePartition{Topic: "orders", From: source.id, To: target.id})
	change := source.s.mustGroup(t, firstPartition).Change.ID
	if change == 0 {
		t.Fatal("the move did not start")
	}

	target.wipe()
	target.start()
	r.until("the move to end", func() bool { return source.s.mustGroup(t, firstPartition).Change.ID != change })
	r.publish(source.id, "orders", "m")
}

// A leader that abandoned a rebuild by itself could be followed by one that reaches more nodes and continues.
// The catalog would then list a replica that is no longer a member.
func TestRebuildIsCanceledInTheCatalogBeforeItIsAbandoned(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.run(5 * time.Second)
	leader := r.waitForLeader(firstPartition)
	followers := r.otherNodes(leader.id)
	r.nodes[followers[0]].crash()
	r.run(time.Second) // for a metadata election
	change := func() model.Change { return leader.s.mustGroup(t, firstPartition).Change }
	canceled := false
	r.stop = func(*rigNode, Effect) bool {
		canceled = canceled || change().Canceled
		return false
	}

	r.mustAdmin(leader.id, &call.RebuildNode{Node: followers[1]})
	if change().ID == 0 {
		t.Fatal("the rebuild did not start")
	}
	r.until("the rebuild to end", func() bool { return change().ID == 0 })
	if !canceled {
		t.Error("the rebuild ended although the catalog never had it as canceled")
	}
	r.publish(leader.id, "orders", "m")
}

// An address announcement is a JoinNode request, which adds a node that the catalog does not list.
func TestAddressAnnouncementDoesNotUndoARemoval(t *testing.T) {
	r := newRig(t, 4, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 1)
	leader := r.waitForLeader(model.MetaGroup)
	removed := r.nodes[r.otherNodes(leader.id)[2]]
	r.mustAdmin(leader.id, &call.DrainNode{Node: removed.id})
	r.run(10 * time.Second)

	// The node does not learn of its removal.
	r.cut = func(_, to model.NodeID) bool { return to == removed.id }
	r.mustAdmin(leader.id, &call.RemoveNode{Node: removed.id})
	r.until("the removal", func() bool { return !leader.s.inCatalog(removed.id) })
	removed.s.ownCalls.askMeta(&call.JoinNode{Node: removed.id, Disk: removed.disk, Address: "new address"})
	removed.step(Tick{})
	r.run(5 * time.Second)
	if leader.s.inCatalog(removed.id) {
		t.Error("the removed node is a member again")
	}
}

// A member that was cut off can still be asking for a node to be added when that has joined and left.
func TestDelayedJoinDoesNotUndoARemoval(t *testing.T) {
	r := newRig(t, 4, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 1)
	leader := r.waitForLeader(model.MetaGroup)
	others := r.otherNodes(leader.id)
	member, removed := r.nodes[others[0]], r.nodes[others[2]]
	r.mustAdmin(leader.id, &call.DrainNode{Node: removed.id})
	r.run(10 * time.Second)

	r.cut = func(_, to model.NodeID) bool { return to == removed.id }
	r.mustAdmin(leader.id, &call.RemoveNode{Node: removed.id})
	r.until("the removal", func() bool { return !leader.s.inCatalog(removed.id) })
	member.s.ownCalls.askMeta(&call.JoinNode{Node: removed.id, Disk: removed.disk})
	member.step(Tick{})
	r.run(5 * time.Second)
	if leader.s.inCatalog(removed.id) {
		t.Error("the removed node is a member again")
	}
}
