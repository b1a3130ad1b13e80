package peers

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestWhomANodeWaitsFor(t *testing.T) {
	node := func(id model.NodeID, up bool) call.NodeStatus {
		return call.NodeStatus{Node: model.Node{ID: id, Address: string(id) + ":1"}, Reachable: up}
	}
	var replicas []model.Replica
	for _, id := range []model.NodeID{"n1", "n2", "n3"} {
		replicas = append(replicas, model.Replica{Node: id})
	}
	replicas = append(replicas, model.Replica{Node: "n4", Learner: true})
	meta := []call.GroupStatus{{Group: model.Group{Kind: model.GroupMeta, Replicas: replicas}}}
	for _, c := range []struct {
		nodes  []call.NodeStatus
		groups []call.GroupStatus
		want   string
	}{
		{[]call.NodeStatus{node("n1", true), node("n2", false), node("n3", false)}, meta,
			"waiting for n2 (n2:1), n3 (n3:1): start the missing nodes, each with its own --data and the same --peers; " +
				"of 3 voting nodes, 2 must be up; currently up: 1"},
		{[]call.NodeStatus{node("n1", true), node("n2", true), node("n3", false), node("n4", false)}, meta,
			"waiting for n3 (n3:1), n4 (n4:1): start the missing nodes, each with its own --data and the same --peers; " +
				"of 3 voting nodes, 2 must be up; currently up: 2"},
		{[]call.NodeStatus{node("n1", true), node("n2", false)}, nil,
			"waiting for n2 (n2:1): start the missing nodes, each with its own --data and the same --peers; " +
				"a new cluster needs all of its nodes to start once, and joining an existing cluster needs a quorum"},
		{[]call.NodeStatus{node("n1", true), node("n2", true), node("n3", true)}, meta,
			"waiting for a leader: all nodes respond; if this persists, most of them have empty data directories or their " +
				"--peers differ: run tapedeck cluster wait to see which"},
	} {
		if got := waitingFor(&call.GetClusterResult{Self: "n1", Nodes: c.nodes, Groups: c.groups}); got != c.want {
			t.Errorf("%q\nwant %q", got, c.want)
		}
	}
}

func TestPeersThatDifferFromTheClusterAreSaid(t *testing.T) {
	node := func(id model.NodeID) call.NodeStatus {
		return call.NodeStatus{Node: model.Node{ID: id, Address: string(id) + ":1"}}
	}
	r := &call.GetClusterResult{Self: "n1", Nodes: []call.NodeStatus{node("n1"), node("n2"), node("n3")}}
	if got := otherPeers([]model.Node{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}, r); got != "" {
		t.Errorf("the same nodes: %q", got)
	}
	want := "n4 is configured but not part of the cluster; it will join when it starts; " +
		"n2 (n2:1) is not configured but is still part of the cluster"
	if got := otherPeers([]model.Node{{ID: "n1"}, {ID: "n3"}, {ID: "n4"}}, r); got != want {
		t.Errorf("%q\nwant %q", got, want)
	}
}
