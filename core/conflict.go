package core

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

// A node that has lost its data directory and is configured without peers creates a cluster of its
// own if its old cluster does not reach it first. Clients of the old cluster could then publish to
// it. The node stops as soon as it learns of the mistake.

// ConflictCause begins the cause of a Refuse when another cluster has a member with this node's
// name and address. Nothing is wrong with the data directory, so the operator may overrule it.
const ConflictCause = "this node runs a cluster of its own"

// Claimed says that a node of another cluster lists this node's name and address as a member.
type Claimed struct {
	By      model.NodeID
	Cluster string
}

func (Claimed) event() {}

// claimed ignores the claim in a cluster of several nodes. There, an outdated address in the other
// cluster is the likely cause, and the claim must not cost a working cluster its members.
func (s *Shard) claimed(c Claimed) {
	if len(s.Nodes()) == 1 {
		s.refused = fmt.Sprintf("%s, but node %s lists it as a member of cluster %.32q", ConflictCause, c.By, c.Cluster)
	}
}
