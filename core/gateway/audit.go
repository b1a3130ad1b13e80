package gateway

import (
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks that every call belongs to an open request and has a timer.
func (g *Gateway) Audit(a *audit.Report) {
	owned := len(g.ownCalls.asks)
	for _, rq := range g.requests { // order: see audit.Report
		a.Require("finished requests are forgotten", !rq.done)
		owned += len(rq.asks)
	}
	a.Equal("calls of open requests", len(g.asks), owned)
	callTimers := 0
	for i, t := range g.timers.heap {
		a.Require("timers form a heap", t.place == i+1 && g.timers.heap[(i-1)/2].due <= t.due)
		a.Require("only open requests have timers", !t.owner.done)
		g.auditTimer(a, t.owner, t.due)
		if c := t.ask; c != nil {
			a.Require("calls are indexed", g.asks[c.id] == c && c.owner.asks[c.id] == c)
			callTimers++
		}
	}
	a.Equal("call timers", callTimers, len(g.asks))
	for _, w := range g.waiters {
		a.Require("only open requests wait for the catalog", !w.rq.done && w.timeout.place > 0)
	}
	g.watcher.Audit(a)
	g.pulls.Audit(a)
	for _, c := range g.window.started {
		a.Require("only open calls use the append window", g.asks[c.id] == c && !c.queued)
	}
	for _, c := range g.window.queued {
		a.Require("only open calls wait for the append window", g.asks[c.id] == c && c.queued)
	}
	g.lookups.Audit(a)
	g.redrives.Audit(a, "redrives")
	a.Pending("renewals of producer names", g.names.renewals())
	a.Pending("requests", len(g.requests))
}

func (g *Gateway) auditTimer(a *audit.Report, rq *request, at model.Mono) {
	// A node that was paused can start a step of a request after its deadline.
	latest := max(rq.deadline, g.h.Now())
	a.Require("a request waits at most one try beyond its deadline", at.Add(-g.cfg.TryTimeout) <= latest)
}
