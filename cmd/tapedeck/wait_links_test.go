package main

import (
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// If a third node leads every group, no leader notices a cut link between two followers.
// Stopping that leader would leave no quorum.
func TestClusterWaitFailsWhileANodeCannotReachAnother(t *testing.T) {
	t.Parallel()
	node := startTestCluster(t, 3, "").Nodes[0].URL()
	shell{t, node}.ok("", "cluster wait", "complete: 3 nodes")
	shell{t, reportCutLink(t, node, "n2", "n3")}.fails("cluster wait --no-direct --within 1s", "n2 cannot reach n3")
}

func TestClusterWaitGivesASlowNodeItsTimeout(t *testing.T) {
	t.Parallel()
	node := startTestCluster(t, 3, "").Nodes[0].URL()
	shell{t, node}.ok("", "cluster wait")
	slow := rewriteResponses(t, node, "GetCluster", func(view *tapedeckv1.GetClusterResponse) {
		if view.GetSelf() == "n2" {
			<-time.After(2100 * time.Millisecond)
		}
	})
	shell{t, slow}.ok("", "cluster wait --no-direct", "complete: 3 nodes")
}

// reportCutLink returns the address of a proxy through which the node from reports the node to as unreachable.
func reportCutLink(t *testing.T, node, from, to string) string {
	t.Helper()
	return rewriteResponses(t, node, "GetCluster", func(view *tapedeckv1.GetClusterResponse) {
		for _, n := range view.GetNodes() {
			if view.GetSelf() == from && n.GetId() == to {
				n.Reachable = false
			}
		}
	})
}
