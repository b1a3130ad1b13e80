package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The metadata vote and each coordinator have five members if five nodes are usable, and otherwise three.
const (
	smallQuorumGroup = 3
	largeQuorumGroup = 5
)

// size returns the desired number of members.
func (p *plan) size(g *group) int { return p.sizeAmong(g, p.usable) }

func (p *plan) sizeAmong(g *group, usable int) int {
	if t, ok := p.cat.TopicByID(g.Topic); ok {
		return int(t.Settings.Replicas)
	}
	switch {
	case usable >= largeQuorumGroup:
		return largeQuorumGroup
	case usable >= smallQuorumGroup:
		return smallQuorumGroup
	}
	return min(len(g.members), smallQuorumGroup)
}

// repair plans the moves that a group needs: off failed and draining nodes, and to its desired size.
func (p *plan) repair(g *group) {
	for p.repairStep(g) {
	}
	for _, n := range g.members {
		switch {
		case n.up || evacuating(n.Node):
		case p.suspended != "":
			p.list(g, g.move(n, nil), "repair", blocked(p.suspended))
		default:
			p.list(g, g.move(n, nil), "repair", p.expectRepair(g, n))
		}
	}
}

// expectRepair says when the replica on an unreachable node will be replaced, or what will prevent that.
func (p *plan) expectRepair(g *group, from *node) delay {
	if why := p.noQuorum(g); why != "" {
		return blocked(why)
	}
	if p.excess(g, from, p.usable-p.unreachable) <= 0 {
		to := p.target(g, from, func(n *node) bool { return n.open() && n.spareBytes >= n.expectedBytes+g.bytes })
		if to == nil {
			return p.noTarget(g)
		}
		to.expectedBytes += g.bytes
	}
	if p.paused {
		return blockedByPause
	}
	return p.until(p.repairAt(from.Node), from, "is unreachable")
}

// excess returns how many members a group should lose without a replacement; from is one that must go.
func (p *plan) excess(g *group, from *node, usable int) int {
	excess := len(g.members) - p.sizeAmong(g, usable)
	// A coordinator shrinks only when a member must go and no other node could take its place.
	if g.Kind == model.GroupCoordinator && excess > 0 &&
		(from == nil || slices.ContainsFunc(p.all, func(n *node) bool { return !g.has(n) && !evacuating(n.Node) })) {
		return 0
	}
	return excess
}

func (p *plan) until(at model.Mono, n *node, why string) delay {
	left := max(at.Sub(p.now).Round(time.Second), time.Second)
	return delay{call.MoveQueued, "node " + string(n.ID) + " " + why + "; starts in " + left.String()}
}

// repairStep plans one move and reports whether it did.
func (p *plan) repairStep(g *group) bool {
	from := g.leastUseful(func(n *node) bool { return evacuating(n.Node) })
	excess := p.excess(g, from, p.usable)
	if from == nil && excess == 0 {
		return false
	}
	if why := p.noQuorum(g); why != "" {
		p.list(g, g.move(from, nil), reasonFor(from), blocked(why))
		return false
	}
	if excess > 0 {
		return p.shrink(g, from)
	}
	to := p.target(g, from, func(n *node) bool { return n.open() && n.spareBytes >= g.bytes })
	if to == nil {
		p.list(g, g.move(from, nil), reasonFor(from), p.noTarget(g))
		return false
	}
	var d delay
	if from == nil && g.Kind == model.GroupCoordinator && len(g.members) >= smallQuorumGroup {
		d = p.refillDelay(to)
	}
	p.schedule(g, from, to, reasonFor(from), d)
	return true
}

// shrink plans the removal of a member without a replacement.
func (p *plan) shrink(g *group, from *node) bool {
	worst := g.leastUseful(anyNode)
	if g.Kind == model.GroupPartition {
		from = worst
	}
	if g.healthy(from) && !g.healthy(worst) || g.present(from) && !g.present(worst) {
		p.list(g, g.move(from, nil), reasonFor(from),
			blocked(fmt.Sprintf("the replica on node %s is unreachable or behind", worst.ID)))
		return false
	}
	p.schedule(g, from, nil, reasonFor(from), delay{})
	return true
}

func anyNode(*node) bool { return true }

func reasonFor(from *node) string {
	switch {
	case from == nil || !evacuating(from.Node):
		return "resize"
	case from.Health == model.NodeFailed:
		return "repair"
	}
	return "drain"
}

// leastUseful returns the accepted member that the group should lose first, or nil.
func (g *group) leastUseful(accept func(*node) bool) *node {
	return best(g.members, accept, func(n *node) rank {
		return rank{last(g.present(n)) + last(g.healthy(n)), last(!evacuating(n.Node)), -g.inRack(n, n),
			-n.nextCost(g.Kind) + last(n == g.leader)}
	})
}

// target returns the best accepted node for a member that replaces from, or nil.
func (p *plan) target(g *group, from *node, accept func(*node) bool) *node {
	if g.owner != nil {
		near := best(g.owner.members, func(n *node) bool { return accept(n) && !g.has(n) },
			func(n *node) rank { return rank{g.inRack(n, from)} })
		if near != nil {
			return near
		}
	}
	return best(p.all, func(n *node) bool { return accept(n) && !g.has(n) }, func(n *node) rank {
		// Among the nodes below their fair count, fewer links matter more than the count.
		cost := n.nextCost(g.Kind)
		excess := cost * last(float64(len(n.groups[g.Kind])+1) > p.fairCount(n, g.Kind))
		return rank{last(n.delayed), g.inRack(n, from), p.overfillBy(g, n), excess, g.newLinks(n, from), cost}
	})
}

func (p *plan) whyFull(n model.NodeID) string {
	if p.Unfit != nil && p.Unfit(n) {
		return "cannot use the object store"
	}
	return "has too little free disk space"
}

// noTarget names the nodes that could take a replica of the group, and why they do not.
func (p *plan) noTarget(g *group) delay {
	const maxNamed = 5
	var reasons []string
	for _, n := range p.all {
		why := p.whyFull(n.ID)
		switch {
		case g.has(n) || len(reasons) == maxNamed:
			continue
		case !n.up:
			why = "is unreachable"
		case evacuating(n.Node):
			why = "is draining"
		case n.report == nil:
			return delay{call.MoveQueued, fmt.Sprintf("waiting for a report from node %s", n.ID)}
		}
		reasons = append(reasons, "node "+string(n.ID)+" "+why)
	}
	if len(reasons) > 0 {
		return blocked("no node can take the replica: " + strings.Join(reasons, ", "))
	}
	for _, n := range g.members {
		// A node that is only restarting needs no replacement.
		if !n.up && !n.Draining && !n.Leaving {
			return blocked(fmt.Sprintf("every node already has a replica; bring node %s back, or add a node", n.ID))
		}
	}
	return blocked("every node already has a replica; add a node")
}

// noQuorum says why a group cannot change its members, or returns "".
func (p *plan) noQuorum(g *group) string {
	if g.leader != nil {
		return ""
	}
	var missing []string
	if g.GoesOnWithout(0, func(r model.Replica) bool {
		n := p.byID[r.Node]
		if n != nil && g.present(n) {
			return true
		}
		missing = append(missing, string(r.Node))
		return false
	}) {
		return ""
	}
	return "the group has no quorum without its replicas on " + strings.Join(missing, ", ")
}

// reviewChange lists a group's running change, and cancels it if it cannot or should not finish.
func (p *plan) reviewChange(g *group) {
	c := g.Change
	if c.ID == 0 {
		return
	}
	old, _ := g.Member(c.Remove)
	from, to := p.byID[old.Node], p.byID[c.Add.Node]
	if g.ChangesVote() && c.Add.Learner {
		from, to = to, nil
	}
	why, cancel := p.obstacle(g, from, to)
	if g.Kind == model.GroupMeta && !g.ChangesVote() {
		cancel = to != nil && to.Health == model.NodeFailed // no other node can take this replica
	}
	if cancel && !c.Canceled {
		p.cancels = append(p.cancels, call.ReportChange{Group: g.ID, Change: c.ID, Cancel: true})
	}
	d := blocked(why)
	if why == "" {
		d.state = call.MoveRunning
	}
	if p.noQuorum(g) == "" {
		g.occupy(to)
	}
	p.list(g, g.move(from, to), g.runningReason(from, to), d)
	if to != nil {
		to.spareBytes += min(g.copiedBytes, g.bytes) // the report and the projection both subtract this part
	}
	g.project(from, to)
}

func (p *plan) obstacle(g *group, from, to *node) (why string, cancel bool) {
	switch {
	case to == nil:
		if n := g.leastUseful(anyNode); g.has(from) && !g.Change.Removed && g.present(from) && !g.present(n) {
			return fmt.Sprintf("node %s is unreachable", n.ID), true
		}
	case !to.up || to.Disk != g.Change.Add.Disk:
		// A rebuild or a manual move waits for its node as long as any replica would.
		timedOut := from != to && !g.Pinned && p.now.Sub(to.since) >= p.settleTime()
		return fmt.Sprintf("node %s is unreachable", to.ID), timedOut || evacuating(to.Node) || g.ChangesVote()
	case to.Full && from != to && g.Kind == model.GroupPartition:
		return fmt.Sprintf("node %s %s", to.ID, p.whyFull(to.ID)), true
	}
	return p.noQuorum(g), false
}

// runningReason infers why a change was started; the catalog does not record it.
func (g *group) runningReason(from, to *node) string {
	switch {
	case g.ChangesVote():
		return "vote"
	case from == to:
		return "rebuild"
	case from == nil || to == nil || evacuating(from.Node):
		return reasonFor(from)
	case g.Pinned:
		return "manual"
	case g.inRack(to, from) < g.inRack(from, from):
		return "rack"
	}
	return "balance"
}
