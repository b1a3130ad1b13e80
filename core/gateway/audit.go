package gateway

import (
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks that every call belongs to an open request and has a timer.
func (g *Gateway) Audit(a *audit.Report) {
	owned := 0
	for _, rq := range g.requests { // order: see audit.Report
		a.Require("finished requests are forgotten", !rq.done)
		owned += len(rq.asks)
	}
	a.Equal("calls of open requests", len(g.asks), owned)
	a.Equal("call timers", len(g.dues), len(g.asks))
	for i, c := range g.dues {
		a.Require("call timers form a heap", c.pos == i && g.dues[(i-1)/2].due <= c.due)
		a.Require("calls are indexed", g.asks[c.id] == c && c.owner.asks[c.id] == c)
		g.auditTimer(a, c.owner, c.due)
	}
	for i, l := range g.polls {
		a.Require("poll timers form a heap", l.pos == i && g.polls[(i-1)/2].due <= l.due)
		a.Require("only open polls have timers", !l.rq.done)
		g.auditTimer(a, l.rq, l.due)
		a.Require("a poll does not wait for a message that has arrived", !l.missedWakeUp())
	}
	for _, w := range g.waiters {
		a.Require("only open requests wait for the catalog", !w.rq.done)
		g.auditTimer(a, w.rq, w.until)
	}
	for _, c := range g.window.started {
		a.Require("only open calls use the append window", g.asks[c.id] == c && !c.queued)
	}
	for _, c := range g.window.queued {
		a.Require("only open calls wait for the append window", g.asks[c.id] == c && c.queued)
	}
	g.lookups.Audit(a)
	g.redrives.Audit(a, "redrives")
	a.Pending("requests", len(g.requests))
}

func (g *Gateway) auditTimer(a *audit.Report, rq *request, at model.Mono) {
	// A node that was paused can start a step of a request after its deadline.
	latest := max(rq.deadline, g.h.Now())
	a.Require("a request waits at most one try beyond its deadline", at.Add(-g.cfg.TryTimeout) <= latest)
}

// missedWakeUp reports whether a poll still waits although one of the partitions that it watches has changed.
func (l *locator) missedWakeUp() bool {
	if l.ready || l.waiter == nil {
		return false
	}
	asked := map[model.GroupID]bool{}
	for _, a := range l.rq.asks { // order: see audit.Report
		asked[a.group] = true
	}
	for i := range l.c.Positions {
		p := &l.c.Positions[i]
		t, err := l.lookUp(p)
		if err != nil || l.pending > 0 || asked[t.Partitions[p.Partition]] {
			continue
		}
		bounds := l.g.node.Watermarks().Topic(t.ID).Bounds(p.Partition)
		if bounds.Led && bounds.End != p.Offset {
			return true
		}
	}
	return false
}
