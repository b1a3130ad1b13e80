package reconcile

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks the moves that would start now against the placement from which they were planned.
func (r *Reconciler) Audit(a *audit.Report) {
	unobserved := func(n *model.Node) bool { return r.nodes[n.ID] == nil }
	if r.cat == nil || slices.ContainsFunc(r.cat.Nodes(), unobserved) {
		return // the caller calls Observe before it plans
	}
	planned := r.plan()
	if len(planned.starts) == 0 {
		return
	}
	// Planning changes its groups and nodes, so the checks need a second copy.
	current := &plan{Reconciler: r, byID: map[model.NodeID]*node{}}
	current.load()
	moves := map[model.GroupID]call.Move{}
	for _, m := range planned.starts {
		_, twice := moves[m.Group]
		a.Require("a group starts one move at a time", !twice)
		moves[m.Group] = m
	}
	a.Require("no move starts during a pause", !planned.paused)
	for _, g := range current.groups {
		m, starts := moves[g.ID]
		if !starts {
			continue
		}
		current.auditMove(a, g, m)
		if m.To != "" && !m.Leader {
			a.AtMost("replicas that are copied to a node", planned.byID[m.To].incoming, MaxIncoming)
		}
	}
}

func (p *plan) auditMove(a *audit.Report, g *group, m call.Move) {
	from, to := p.byID[m.From], p.byID[m.To]
	a.Require("a move waits for the group's running change", g.Change.ID == 0)
	if to == nil {
		othersHealthy := !slices.ContainsFunc(g.members, func(n *node) bool { return n != from && !g.healthy(n) })
		a.Require("only a group that is too large loses a replica", len(g.members) > p.size(g))
		a.Require("a healthy replica is dropped only if all others are healthy", !g.healthy(from) || othersHealthy)
		return
	}
	a.Require("a move starts only to a node that is up", to.up)
	if !m.Leader {
		a.Require("a move starts only to a node with space", !to.Full && to.spareBytes >= g.bytes)
	}
	required := from == nil || evacuating(from.Node)
	if required {
		return
	}
	othersHealthy := !slices.ContainsFunc(g.members, func(n *node) bool { return n != from && !g.healthy(n) })
	relievesFullDisk := from.Full && othersHealthy && !m.Leader
	a.Require("optional moves leave pinned and degraded groups alone", !g.Pinned && (!g.degraded() || relievesFullDisk))
	if !m.Leader && g.owner == nil {
		a.Require("optional moves concentrate no group in fewer racks", g.inRack(to, from) <= g.inRack(from, from))
	}
}
