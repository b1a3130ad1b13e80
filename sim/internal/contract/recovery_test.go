package contract

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func TestTheStatusShowsEmptyNodesAndASecondRecovery(t *testing.T) {
	w := run(contract{"status", func(c *cluster) {
		c.start(1)
		n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		statusAt := func(n *world.Node) []call.NodeStatus {
			return c.await(c.send(n, &call.GetCluster{})).result.(*call.GetClusterResult).Nodes
		}
		recoverAt := func(n *world.Node, lost ...model.NodeID) {
			c.wait(6 * time.Second)
			err := c.await(c.send(n, &call.RecoverCluster{Lost: lost, Confirm: true})).err
			c.require(err == nil, "the recovery at %s failed: %v", n.ID, err)
			c.wait(3 * time.Second)
		}
		n2.Crash(config.KeepUnsynced)
		n3.Crash(config.KeepUnsynced)
		n3.Wipe()
		n3.Start()
		c.wait(6 * time.Second)
		nodes := statusAt(n1)
		c.equal("other directories", []bool{nodes[0].OtherDirectory, nodes[1].OtherDirectory, nodes[2].OtherDirectory},
			[]bool{false, false, true})
		n3.Crash(config.KeepUnsynced)

		// Two histories break the world's invariants.
		n1.Harm.Unchecked, n2.Harm.Unchecked = true, true
		recoverAt(n1, "n2", "n3")
		n1.Crash(config.KeepUnsynced)
		n2.Start()
		recoverAt(n2, "n1", "n3")
		n1.Start()
		c.wait(10 * time.Second)
		c.mentions(statusAt(n1)[1].SignOfLife, "TWO CLUSTERS")
		c.mentions(statusAt(n2)[0].SignOfLife, "TWO CLUSTERS")
		panic(violated{}) // the cluster does not converge
	}}, 0)
	if w.Broken != nil {
		t.Error(w.Broken)
	}
}
