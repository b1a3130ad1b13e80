package watch

import (
	"github.com/tapedeck/tapedeck/core/internal/audit"
)

// Audit checks the table between steps. replicas is the number of partitions that the node replicates.
func (t *Table) Audit(a *audit.Report, replicas int) {
	recorded := 0
	for _, p := range t.partitions { // order: see audit.Report
		recorded += audit.Count(p.hasReplica)
		a.Require("the watcher forgets unused partitions", p.hasReplica || p.remote != nil)
		for _, w := range p.watches {
			if w.isStopped() {
				continue
			}
			a.Require("no request waits for a message that has arrived", p.view().End <= w.offset)
			a.Require("a partition with a waiter is watched", p.replica.Led || (p.remote != nil && !p.remote.isUnattended()))
		}
	}
	a.Equal("replicas in the watcher's table", recorded, replicas)
	a.Equal("waiters that were not woken", len(t.woken), 0)
}

// Audit checks the sessions and queues.
func (w *Watcher) Audit(a *audit.Report) {
	queued := audit.Sum(w.table.remotes, func(p *partition) int { return audit.Count(p.remote.isQueued) })
	a.Equal("partitions that wait for a search", len(w.fresh)+len(w.paused), queued)
	for _, s := range w.sessions {
		members := audit.Sum(w.table.remotes, func(p *partition) int { return audit.Count(p.remote.session == s) })
		a.Equal("partitions of a watch session", s.partitions, members)
		a.Require("a watch session has a call in flight", s.isUpdating || s.isPolling)
	}
	a.Pending("watched partitions", len(w.table.remotes))
}

// Audit checks the sessions of other nodes.
func (sv *Server) Audit(a *audit.Report) {
	for _, s := range sv.sessions {
		a.Require("a poll with urgent changes is answered", !s.isPolled || !s.isUrgent)
		a.Require("a late follower has a timer", len(s.awaited) == 0 || sv.checkAt <= s.checkAt)
		a.Require("a watch session has a timer", sv.next <= s.due)
	}
	a.Pending("watch sessions", len(sv.sessions))
}
