package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The reconciler repairs a bad placement within seconds, so a check at rest would not see it.
const placedByTheRules = "a new partition is placed by the rules"

// checkNewGroup takes a partition that the latest entry has created.
func (w *World) checkNewGroup(cat call.Catalog, g *model.Group) {
	if _, followsOwner := model.OwnerGroup(cat, g.Topic, g.Partition); followsOwner || g.Kind != model.GroupPartition {
		return
	}
	var used, spare []*model.Node
	for _, n := range cat.Nodes() {
		if slices.Contains(nodesOf(g), n.ID) {
			used = append(used, n)
		} else if isFit(n) {
			spare = append(spare, n)
		}
	}
	inRack := func(rack string) (count int) {
		for _, n := range used {
			if rack != "" && n.Rack == rack {
				count++
			}
		}
		return count
	}
	for _, n := range used {
		for _, other := range spare {
			if !isFit(n) || inRack(n.Rack) > inRack(other.Rack)+1 {
				w.Violate(placedByTheRules, "group %d is on %v, although %s is better than %s", g.ID, nodesOf(g), other.ID, n.ID)
			}
		}
	}
}

func isFit(n *model.Node) bool {
	return n.Health == model.NodeUp && !n.Full && !n.Draining && !n.Leaving
}
