package scenario

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// add [capacity=BYTES] starts one more node and prints its name.
func (s *scenario) add(c *command) { s.print("%s", s.World.AddNodeWithDisk(c.num("capacity", 0)).ID) }

// remove NODE [stop=true] takes a drained node out of the cluster and stops it, or waits until
// it has heard of that by itself.
func (s *scenario) remove(c *command) {
	n, stop := s.node(c, c.arg("node")), c.choice("stop", "true", "false") == "true"
	q := &call.Admin{Request: &call.RemoveNode{Node: n.ID}}
	if _, err := s.askNow(s.client(c, "operator"), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
		return
	}
	gone := func() bool {
		cat, why := s.World.Catalog()
		if why != "" {
			return false
		}
		for _, m := range cat.Nodes() {
			if m.ID == n.ID {
				return false
			}
		}
		return true
	}
	if s.World.Run(30*time.Second, gone); !gone() {
		s.print("%s is still there", n.ID)
		return
	}
	if stop {
		s.World.Retire(n)
		return
	}
	s.World.Run(5*time.Second, func() bool { return n.Harm.Retired })
	if !n.Harm.Retired {
		s.print("%s does not know that it was removed", n.ID)
	}
}

func (s *scenario) drain(c *command) {
	s.tell(c, &call.Admin{Request: &call.DrainNode{Node: model.NodeID(c.arg("node"))}})
}

func (s *scenario) undrain(c *command) {
	s.tell(c, &call.Admin{Request: &call.DrainNode{Node: model.NodeID(c.arg("node")), Undo: true}})
}

// move TOPIC [partition=0] from=NODE to=NODE
func (s *scenario) move(c *command) {
	s.tell(c, &call.Admin{Request: &call.MovePartition{Topic: c.arg("topic"),
		Partition: model.Partition(c.num("partition", 0)), From: model.NodeID(c.str("from", "")),
		To: model.NodeID(c.str("to", ""))}})
}

// transfer TOPIC [partition=0] to=NODE
func (s *scenario) transfer(c *command) {
	s.tell(c, &call.TransferPartition{Topic: c.arg("topic"), Partition: model.Partition(c.num("partition", 0)),
		To: model.NodeID(c.str("to", ""))})
}

// upgrade runs `cluster upgrade` and prints the versions before and after, or the error.
func (s *scenario) upgrade(c *command) {
	s.World.Versions.Requested = true
	result, err := s.askNow(s.client(c, "operator"), &call.UpgradeCluster{}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.UpgradeClusterResult)
	s.print("cluster version %d -> %d", r.From, r.To)
}

// release reads the version= argument: the highest cluster version that a node's release supports.
func (c *command) release(otherwise compat.Version) compat.Version {
	v := c.num("version", uint64(otherwise))
	if err := config.CheckRelease(v); err != nil {
		c.fail("version=%v", err)
	}
	return compat.Version(v)
}

// defaultRelease is the release of a cluster command without version=. A file that upgrades or switches
// releases starts at the previous one.
func defaultRelease(blocks []block) compat.Version {
	for _, b := range blocks {
		for _, c := range b.commands {
			if c.name == "upgrade" || c.name == "restart" && c.has("version") {
				return compat.Floor
			}
		}
	}
	return compat.Latest()
}

// tell makes a call of the operator and prints an error.
func (s *scenario) tell(c *command, q call.Client) {
	if _, err := s.askNow(s.client(c, "operator"), q, 5*time.Second); err != nil {
		s.print("%s", failure(err))
	}
}
