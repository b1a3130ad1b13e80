package reconcile

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
)

// The partition of a hidden topic belongs on the nodes of its owner (model.OwnerGroup), so that a topic
// depends on no other nodes than those it shows. Balancing counts its bytes as the owner's.

// follow plans the next move that brings a hidden group to its owner's nodes, and then to its leader.
func (p *plan) follow(g *group, nodes []*node, d delay) {
	owner := g.owner
	if g.busy || owner.busy || owner.degraded() || len(g.members) != len(owner.members) {
		return
	}
	var from, to *node
	var lowest int
	for _, source := range g.members {
		for _, target := range owner.members {
			if owner.has(source) || !g.movableFrom(source) {
				break
			}
			if g.has(target) || !slices.Contains(nodes, target) || !target.fits(g) {
				continue
			}
			crowding := g.inRack(target, source) - g.inRack(source, source)
			if to == nil || crowding < lowest {
				from, to, lowest = source, target, crowding
			}
		}
	}
	if to != nil {
		p.schedule(g, from, to, "balance", d)
		return
	}
	leader := p.byID[owner.Replicas[0].Node]
	if g.movable() && g.has(leader) && g.members[0] != leader && slices.Contains(nodes, leader) {
		p.submit(g, call.Move{Group: g.ID, From: g.members[0].ID, To: leader.ID, Leader: true}, "leader", d)
	}
}
