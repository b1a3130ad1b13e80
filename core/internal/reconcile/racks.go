package reconcile

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// sameRack treats a node without a rack as a rack of its own.
func sameRack(a, b *model.Node) bool { return a == b || a.Rack != "" && a.Rack == b.Rack }

// inRack counts the members in n's rack, apart from except.
func (g *group) inRack(n, except *node) (count int) {
	for _, m := range g.members {
		if m != except && sameRack(m.Node, n.Node) {
			count++
		}
	}
	return count
}

// keepsSpread reports whether a move concentrates the group in no fewer racks.
func (g *group) keepsSpread(from, to *node) bool { return g.inRack(to, from) <= g.inRack(from, from) }

// RackRisk reports whether the partitions of a topic and its hidden topics, the coordinators and the metadata all
// keep a quorum of reachable voters when any one rack is lost. If not, risk says why, unless no node has a rack.
func RackRisk(cat call.Catalog, t *model.Topic) (survives bool, risk string) {
	if !slices.ContainsFunc(cat.Nodes(), func(n *model.Node) bool { return n.Rack != "" }) {
		return false, ""
	}
	nodes := map[model.NodeID]model.NodeState{}
	for _, n := range cat.Nodes() {
		nodes[n.ID] = n.NodeState
	}
	for _, g := range slices.Backward(groupsNeededBy(cat, t)) {
		for _, r := range g.Replicas {
			rack := nodes[r.Node].Rack
			remains := func(o model.Replica) bool { return nodes[o.Node].Rack != rack && nodes[o.Node].Health == model.NodeUp }
			switch {
			case r.Learner:
			case rack == "":
				return false, fmt.Sprintf("node %s has no rack", r.Node)
			case !g.GoesOnWithout(0, remains):
				return false, fmt.Sprintf("%s has no quorum without rack %s", model.GroupText(cat, g), rack)
			}
		}
	}
	return true, ""
}

// groupsNeededBy returns the groups of the metadata, the coordinators, a topic and its hidden topics, by ID.
func groupsNeededBy(cat call.Catalog, t *model.Topic) (groups []*model.Group) {
	ids := slices.Clone(t.Partitions)
	for _, name := range []string{model.StagingName(t.Name), model.ChunkTopicName(t.Name)} {
		if hidden, ok := cat.Topic(name); ok {
			ids = append(ids, hidden.Partitions...)
		}
	}
	ids = append(ids, model.MetaGroup)
	for id := model.FirstCoordinatorGroup; id < model.FirstPartitionGroup; id++ {
		if _, ok := cat.Group(id); !ok {
			break
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		if g, ok := cat.Group(id); ok {
			groups = append(groups, g)
		}
	}
	return groups
}
