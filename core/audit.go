package core

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/model"
)

// AuditReport is the result of Shard.Audit.
type AuditReport = audit.Report

// Audit recomputes the shard's counters and indexes, checks its limits and lists its unfinished
// work. Call it between steps. It takes time proportional to the shard's state.
func (s *Shard) Audit() *AuditReport {
	a := &audit.Report{}
	s.gate.Audit(a)
	s.work.Audit(a)
	s.scheduling.Audit(a)
	if s.tiering.service != nil {
		s.tiering.service.Audit(a)
	}
	s.tiering.writers.Audit(a, "manifest writers", backup.MaxWriters)
	s.auditGroups(a)
	s.auditWatermarks(a)
	a.Equal("running compactions", s.compactions, a.Compactions)
	if m := s.byGroup[model.MetaGroup]; m != nil && m.Leading() && s.placement.reconciler != nil {
		s.placement.reconciler.Audit(a)
	}
	a.Equal("indexed calls", len(s.calls.asked), len(s.calls.refs))
	a.AtMost("calls", len(s.calls.refs), 4*s.cfg.Limits.Requests)
	a.Equal("journal queue bytes", s.journal.waiting, audit.Sum(s.journal.queue, func(q queued) int { return q.bytes }))
	a.Pending("calls", len(s.calls.refs))
	a.Pending("undelivered responses", len(s.ownCalls.answers)+len(s.ownCalls.askDone))
	a.Pending("calls between groups", len(s.ownCalls.groupAsks))
	a.Pending("segment reads", len(s.reader.reads))
	a.Pending("requests for damaged batches", len(s.reader.fetches))
	a.AtMost("running repairs", s.reader.runningRepairs, maxRunningRepairs)
	a.Equal("damaged ranges", len(s.reader.ranges), audit.Sum(s.members, func(m *member) int {
		return len(m.damage.ranges)
	}))
	a.Pending("segment fsyncs", len(s.copier.syncs))
	a.Pending("copy requests", len(s.copier.asks))
	a.Pending("replica removals", len(s.follower.leaving))
	a.Equal("bulk bytes in the journal queue", s.journal.bulkBytes,
		audit.Sum(s.journal.queue, func(q queued) int { return q.bulkBytes() }))
	a.Pending("a checkpoint", audit.Count(s.checkpointer.isRunning))
	a.Pending("disk backpressure", audit.Count(s.disks.behind, s.journal.disk.Hangs))
	for _, p := range s.peers.all {
		a.Require("a peer confirms only bytes that were sent", p.reads.sent.Bytes() >= 0 && p.link.backlog.Bytes() >= 0)
		a.Pending("messages in pieces", p.link.sender.Len())
		a.Pending("forwarded reads", len(p.reads.waiting)+len(p.reads.repeating))
		a.HeldCalls += len(p.reads.waiting)
	}
	// A gateway's retry would hide a call that a group dropped without a response.
	a.Require("every open call waits in a queue", len(s.calls.refs) <= a.HeldCalls)
	return a
}

// BlankMachine returns a new machine like that of a replica, for a check of its snapshots.
func (s *Shard) BlankMachine(id model.GroupID) group.Machine {
	return blankMachine(s.byGroup[id].g.group, &s.cfg, s.founding)
}

func (s *Shard) auditGroups(a *audit.Report) {
	claims, candidates, shares := 0, 0, make([]*nodelimit.Share, len(s.members))
	for i, m := range s.members {
		a.Require("replicas are indexed and sorted", s.byGroup[m.id] == m && !m.gone && (i == 0 || s.members[i-1].id < m.id))
		m.r.Audit(a)
		a.Require("a leader that is not settled is awake", m.awake || !m.r.IsLeader() || m.r.Settled())
		a.SetTimer(s.now.Mono, m.wakeAt)
		a.SetProposals(m.r.Uncommitted() > 0)
		m.machine.Audit(a)
		if m.backup != nil {
			m.backup.Audit(a)
		}
		claims += m.r.RecordedClaims()
		candidates += audit.Count(m.runs)
		shares[i] = &m.recent
		a.Pending("copies and repairs", audit.Count(m.copying != nil, m.damage.running != nil, m.emptying))
	}
	a.Equal("claims", s.heartbeats.claims.Len(), claims)
	a.Equal("indexed replicas", len(s.byGroup), len(s.members))
	s.recent.Audit(a, shares)
	a.Equal("queued campaigns",
		audit.Sum(s.runQueue.elections.Waiting, func(m *member) int { return audit.Count(!m.gone) }),
		candidates)
	a.AtMost("campaigns", len(s.runQueue.elections.Running), nodelimit.MaxCampaigns)
	a.Pending("queued campaigns", len(s.runQueue.elections.Waiting))
}

func (s *Shard) auditWatermarks(a *audit.Report) {
	replicas := 0
	for _, m := range s.members {
		if _, isPartition := m.partition(); isPartition {
			a.Require("the watcher sees a replica's bounds", s.watermarks.Replica(m.id) == m.bounds())
			replicas++
		}
	}
	s.watermarks.Audit(a, replicas)
	s.watchServer.Audit(a)
}
