package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// If the node leads again, its metrics would otherwise show the blocked moves of its earlier term.
func TestFormerMetadataLeaderDiscardsItsPlan(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.cfg.Placement.RepairAfter = time.Second
	r.startAll()
	r.createTopic("orders", 1, 3)
	leader := r.waitForLeader(model.MetaGroup)
	r.nodes[r.otherNodes(leader.id)[0]].crash()
	r.until("a blocked repair", func() bool { return leader.s.Rebalance().Plan.Blocked > 0 })

	r.cut = func(_, _ model.NodeID) bool { return true }
	r.until("the leader to step down", func() bool { return !leader.s.Replica(model.MetaGroup).Leading() })
	r.run(2 * reconcileInterval)
	if plan := leader.s.placement.reconciler.LastStatus(); plan.Blocked != 0 {
		t.Errorf("the former leader keeps a plan with %d blocked moves", plan.Blocked)
	}
}
