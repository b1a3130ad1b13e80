package reconcile

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// balance plans the optional moves: across racks, to even replica counts, and to even leader counts.
func (p *plan) balance() {
	if slices.ContainsFunc(p.all, (*node).mayReturn) {
		return // the desired placement depends on whether it does
	}
	d := p.unsettled()
	if len(p.starts) > 0 || slices.ContainsFunc(p.moves, func(m call.MoveStatus) bool {
		return m.State == call.MoveQueued && m.Blocker == ""
	}) {
		d = cmp.Or(d, delay{state: call.MoveQueued}) // required moves go first
	}
	open := slices.DeleteFunc(slices.Clone(p.all), func(n *node) bool { return !n.open() })
	ready := slices.DeleteFunc(slices.Clone(open), func(n *node) bool { return n.delayed })
	p.balanceAmong(ready, d)
	for _, g := range p.groups {
		if g.owner != nil {
			p.follow(g, ready, d)
		}
	}
	// List what will move once the recovered nodes have waited.
	if i := slices.IndexFunc(open, func(n *node) bool { return n.delayed }); i >= 0 {
		p.balanceAmong(open, p.refillDelay(open[i]))
	}
}

func (n *node) mayReturn() bool { return !n.up && !evacuating(n.Node) }

// unsettled delays optional moves while nodes come and go.
func (p *plan) unsettled() delay {
	for _, n := range p.all {
		switch at := n.since.Add(p.settleTime()); {
		case evacuating(n.Node):
		case !n.up || n.report == nil:
			return delay{call.MoveQueued, "waiting for a report from node " + string(n.ID)}
		case p.now < at:
			return p.until(at, n, "has just started")
		}
	}
	return delay{}
}

func (p *plan) refillDelay(n *node) delay {
	if !n.delayed {
		return delay{}
	}
	return p.until(p.refillAt(n.Node), n, "failed recently")
}

func (p *plan) balanceAmong(nodes []*node, d delay) {
	for _, g := range p.groups {
		if g.owner == nil {
			p.spread(g, nodes, d)
		}
	}
	for _, kind := range []model.GroupKind{model.GroupPartition, model.GroupCoordinator} {
		for i := 0; i < maxMoves && p.moveReplica(kind, nodes, d); i++ {
		}
		// Replica moves change the leader counts, so leaders go last.
		leaders := d
		if slices.ContainsFunc(p.groups, func(g *group) bool { return g.busy && g.Kind == kind && g.leader != nil }) {
			leaders = cmp.Or(d, delay{state: call.MoveQueued})
		}
		p.balanceLeaders(kind, nodes, leaders)
	}
}

func (g *group) movable() bool { return !g.Pinned && !g.degraded() }

// fits reports whether an optional move leaves a fifth of the node's usable space free.
func (n *node) fits(g *group) bool { return n.spareBytes >= g.bytes+(n.usedBytes+g.bytes)/4 }

// spread moves a group's replicas out of racks that hold more than their share.
func (p *plan) spread(g *group, nodes []*node, d delay) {
	for {
		from := g.leastUseful(func(n *node) bool { return g.inRack(n, n) > 0 })
		if from == nil || !g.movable() {
			return
		}
		crowding := g.inRack(from, from)
		to := best(nodes, func(n *node) bool { return g.inRack(n, from) < crowding && !g.has(n) && n.fits(g) },
			func(n *node) rank { return rank{g.inRack(n, from), len(n.groups[g.Kind]), n.incoming} })
		if to == nil {
			return
		}
		p.schedule(g, from, to, "rack", d)
	}
}

// moveReplica plans one move between two nodes whose counts differ by at least two, if there is one.
func (p *plan) moveReplica(kind model.GroupKind, nodes []*node, d delay) bool {
	slices.SortStableFunc(nodes, func(a, b *node) int { return len(a.groups[kind]) - len(b.groups[kind]) })
	for _, from := range slices.Backward(nodes) {
		var excluded []string // racks that can take none of this node's replicas
		for _, to := range nodes {
			if len(from.groups[kind])-len(to.groups[kind]) < 2 {
				break
			}
			if slices.Contains(excluded, to.Rack) {
				continue
			}
			g, rackAllowed := chooseReplica(kind, from, to)
			if g != nil {
				p.schedule(g, from, to, "balance", d)
				return true
			}
			if !rackAllowed && to.Rack != "" {
				excluded = append(excluded, to.Rack)
			}
		}
	}
	return false
}

// chooseReplica prefers a group that can start now, and then the topic that is most uneven
// between the two nodes. It compares a limited number of candidates.
func chooseReplica(kind model.GroupKind, from, to *node) (chosen *group, rackAllowed bool) {
	candidates := 256
	var lowest rank
	for _, g := range from.groups[kind] {
		if g.inRack(to, from) > g.inRack(from, from) {
			continue
		}
		if rackAllowed = true; g.has(to) || !to.fits(g) || !g.movable() {
			continue
		}
		r := rank{last(g.busy), to.topics[g.Topic] - from.topics[g.Topic], g.newLinks(to, from)}
		if chosen == nil || slices.Compare(r[:], lowest[:]) < 0 {
			chosen, lowest = g, r
		}
		if candidates--; candidates == 0 {
			break
		}
	}
	return chosen, rackAllowed
}

// balanceLeaders evens out the preferred leaders. Two nodes may share no group, so a
// leadership can be passed along a chain of nodes.
func (p *plan) balanceLeaders(kind model.GroupKind, nodes []*node, d delay) {
	leads, before := map[*node]int{}, map[*group]*node{}
	for _, n := range nodes {
		leads[n] = 0
		for _, g := range n.groups[kind] {
			leads[n] += last(g.members[0] == n)
		}
	}
	sources := slices.Clone(nodes)
	byLeads := func(a, b *node) int { return leads[a] - leads[b] }
	for len(sources) > 0 && len(before) < maxMoves {
		from := slices.MaxFunc(sources, byLeads)
		if leads[from]-leads[slices.MinFunc(nodes, byLeads)] < 2 {
			break
		}
		to, via := leaderChain(kind, from, leads)
		if to == nil {
			sources = slices.DeleteFunc(sources, func(n *node) bool { return n == from || via[n] != nil })
			continue
		}
		leads[from]--
		leads[to]++
		for to != from {
			g := via[to]
			previous, i := g.members[0], g.position(to)
			before[g] = cmp.Or(before[g], previous)
			g.members[0], g.members[i], to = to, previous, previous
		}
	}
	for _, g := range p.groups {
		if from := before[g]; from != nil && from != g.members[0] {
			p.submit(g, call.Move{Group: g.ID, From: from.ID, To: g.members[0].ID, Leader: true}, "leader", d)
		}
	}
}

// leaderChain finds the nearest node that leads at least two groups fewer than from. The map
// gives the group through which the search reached each node.
func leaderChain(kind model.GroupKind, from *node, leads map[*node]int) (*node, map[*node]*group) {
	via := map[*node]*group{}
	for queue := []*node{from}; len(queue) > 0; queue = queue[1:] {
		for _, g := range queue[0].groups[kind] {
			if g.members[0] != queue[0] || !g.movable() {
				continue
			}
			for _, n := range g.members[1:] {
				count, eligible := leads[n]
				if !eligible || n == from || via[n] != nil {
					continue
				}
				if via[n] = g; count <= leads[from]-2 {
					return n, via
				}
				queue = append(queue, n)
			}
		}
	}
	return nil, via
}
