package reconcile

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// balance plans the optional moves: across racks, to even replica counts and shares, and to even leader counts.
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
	listed := len(p.moves)
	for _, g := range p.groups {
		if len(p.moves)-listed >= maxMoves {
			return // the other moves depend on those that this plan has no room for
		}
		if g.owner == nil {
			p.spread(g, nodes, d)
		}
	}
	for _, kind := range []model.GroupKind{model.GroupPartition, model.GroupCoordinator} {
		if kind == model.GroupPartition {
			p.balancePartitions(nodes, d)
		} else {
			p.balanceCounts(kind, nodes, d)
		}
		// Replica moves change the leader counts, so leaders go last.
		leaders := d
		if slices.ContainsFunc(p.groups, func(g *group) bool { return g.busy && g.Kind == kind && g.leader != nil }) {
			leaders = cmp.Or(d, delay{state: call.MoveQueued})
		}
		p.balanceLeaders(kind, nodes, leaders)
	}
}

// balancePartitions starts with the counts, whose moves take a sample of every topic and so even out most of the bytes.
func (p *plan) balancePartitions(nodes []*node, d delay) {
	// A full node is no target, so it is not among the nodes. Its relief is the most urgent.
	full := slices.DeleteFunc(slices.Clone(p.all), func(n *node) bool { return !n.Full || evacuating(n.Node) })
	p.balanceBytes(full, nodes, d)
	listed := len(p.moves)
	if complete := p.balanceCounts(model.GroupPartition, nodes, d); !complete {
		return
	}
	if len(p.moves) > listed {
		// The moves for bytes correct these moves, but the next plan can choose others. A correction that
		// started first would then be copied in vain.
		d = cmp.Or(d, delay{state: call.MoveQueued})
	}
	if p.balanceBytes(nodes, nodes, d) {
		p.balanceCounts(model.GroupPartition, nodes, d) // small replicas take the places of the large ones
	}
}

func (g *group) movable() bool { return !g.Pinned && !g.degraded() }

// movableFrom also accepts a replica that is behind on a full disk, because it may never catch up there.
func (g *group) movableFrom(from *node) bool {
	if from.Full && from.capacity > 0 && g.present(from) {
		return !g.Pinned && !slices.ContainsFunc(g.members, func(n *node) bool { return n != from && !g.healthy(n) })
	}
	return g.movable()
}

// fits reports whether an optional move leaves a fifth of the node's usable space free.
func (n *node) fits(g *group) bool { return n.spareBytes >= g.load+(n.usedBytes+g.load)/4 }

// spread moves a group's replicas out of racks that hold more than their share.
func (p *plan) spread(g *group, nodes []*node, d delay) {
	for {
		from := g.leastUseful(func(n *node) bool { return g.inRack(n, n) > 0 })
		if from == nil || !g.movable() {
			return
		}
		crowding := g.inRack(from, from)
		to := best(nodes, func(n *node) bool { return g.inRack(n, from) < crowding && !g.has(n) && n.fits(g) },
			func(n *node) rank {
				return rank{g.inRack(n, from), p.overfillBy(g, n), n.nextCost(g.Kind), n.incoming}
			})
		if to == nil {
			return
		}
		p.schedule(g, from, to, "rack", d)
	}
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
	graph := leaderGraph{kind: kind, leads: leads, edges: map[*node][]*leaderEdge{}}
	byLeads := func(a, b *node) int { return leads[a] - leads[b] }
	for len(sources) > 0 && len(before) < maxMoves {
		from := slices.MaxFunc(sources, byLeads)
		if leads[from]-leads[slices.MinFunc(nodes, byLeads)] < 2 {
			break
		}
		to, via := graph.chain(from)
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
			graph.addGroup(g)
		}
	}
	for _, g := range p.groups {
		if from := before[g]; from != nil && from != g.members[0] {
			p.submit(g, call.Move{Group: g.ID, From: from.ID, To: g.members[0].ID, Leader: true}, "leader", d)
		}
	}
}
