package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/reconcile"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/reconcile to the shard.

// Placement configures automatic repair and balancing.
type Placement struct {
	// Rack is this node's failure domain; empty: unknown.
	Rack string
	// RepairAfter is how long a node may be unreachable before its replicas are replaced. The
	// metadata leader's value applies. If it is 0 on all nodes, the cluster runs without the reconciler.
	RepairAfter time.Duration
	// CopyRate limits the stored bytes per second that moves copy to this node; 0: no limit.
	CopyRate uint64
}

const (
	reconcileInterval = 250 * time.Millisecond
	silenceLimit      = 2 * time.Second // after which the metadata leader records a node as unreachable
)

type placement struct {
	s                *Shard
	reconciler       *reconcile.Reconciler // nil: disabled
	tickAt, reportAt model.Mono
	reporting        bool       // a report is in flight
	reportedLeads    int        // in the last report
	copyAt           model.Mono // when the copy rate allows the next read
	capacity         diskspace.Capacity

	movesStarted, copiedBytes uint64
}

func newPlacement(s *Shard) placement {
	p := placement{s: s, tickAt: model.Never}
	if after := s.cfg.Placement.RepairAfter; after > 0 {
		p.tickAt = 0
		p.reconciler = reconcile.New(after, s.info, s.note)
		p.reconciler.Unfit = s.avoids
	}
	return p
}

func (p *placement) active() bool { return reconcile.SettingsOf(p.s.Catalog()).Active() }

func (p *placement) tick() {
	s, now := p.s, p.s.now.Mono
	if s.heard < p.tickAt || p.reconciler == nil {
		return
	}
	p.tickAt = now.Add(reconcileInterval)
	m := s.byGroup[model.MetaGroup]
	if m == nil {
		return
	}
	// Planning takes time in proportion to the catalog.
	p.tickAt = p.tickAt.Add(min(reconcileInterval*time.Duration(s.Catalog().GroupCount()/10_000), time.Second))
	p.reconciler.Observe(now, s.Catalog())
	if now >= p.reportAt && !p.reporting {
		p.reporting, p.reportAt = true, now.Add(reconcile.ReportInterval)
		done := func(call.Response, *model.Error) { p.reporting = false }
		s.ownCalls.startAsk(groupAsk{then: done}, model.MetaGroup, p.report())
	}
	if m.Leading() {
		p.propose(m, p.reconciler.Next(p.probe))
	} else {
		p.reconciler.DiscardPlan()
	}
}

func (p *placement) spareBytes() uint64 {
	free := p.s.disks.space.Free()
	return free - min(free, p.s.cfg.Limits.FreeHigh)
}

// measureCapacity follows each measurement of the free space, so that both terms of the sum are of one moment.
func (p *placement) measureCapacity() {
	var stored uint64
	for _, m := range p.s.members {
		if part, ok := m.partition(); ok {
			stored += part.Usage().LocalBytes
		}
		if m.copying != nil {
			stored += m.copying.movedBytes
		}
	}
	p.capacity.Measure(p.s.now.Mono, stored, p.spareBytes())
}

func (p *placement) report() *call.NodeReport {
	s := p.s
	r := &call.NodeReport{Node: s.cfg.Self, Disk: s.self.Disk, Rack: s.cfg.Placement.Rack, SpareBytes: p.spareBytes()}
	r.CapacityBytes = p.capacity.Bytes()
	r.Leads = slices.Grow(r.Leads, p.reportedLeads)
	for _, m := range s.members {
		if m.Leading() {
			g := call.GroupReport{Group: m.id, Lagging: s.peers.missing(m)}
			if part, ok := m.partition(); ok {
				g.Bytes = part.Usage().LocalBytes
			}
			r.Leads = append(r.Leads, g)
		} else if m.copying != nil && m.copying.movedBytes > 0 {
			r.Copies = append(r.Copies, call.GroupReport{Group: m.id, Bytes: m.copying.movedBytes})
		}
	}
	p.reportedLeads = len(r.Leads)
	return r
}

// propose needs no response: if the command is lost, the next plan repeats it.
func (p *placement) propose(m *member, cmd *call.Reconcile) {
	if cmd == nil {
		return
	}
	p.movesStarted += uint64(len(cmd.Moves))
	p.s.calls.lastRef++
	m.machine.Handle(m, p.s.calls.lastRef, cmd)
	p.s.runQueue.touch(m)
}

// intercept sees each request to the metadata group first, and reports whether it has responded.
func (p *placement) intercept(o origin, m *member, req call.Request) bool {
	s := p.s
	if p.reconciler == nil || !m.Leading() {
		switch req.(type) {
		case *call.NodeReport, *call.GetRebalance:
			s.calls.replyOrigin(o, nil, m.NotLeader())
			return true
		}
		return false
	}
	switch r := req.(type) {
	case *call.NodeReport:
		p.reconciler.Report(s.now.Mono, r)
	case *call.ReportChange:
		if !p.active() || r.Group == model.MetaGroup || r.Removed || r.GivenUp || r.Cancel {
			return false
		}
		p.reconciler.Finish(r.Group, r.Change)
	case *call.GetRebalance:
		p.reconciler.Observe(s.now.Mono, s.Catalog())
		s.calls.replyOrigin(o, new(p.reconciler.Status()), nil)
		return true
	case *call.CreateTopic, *call.UpdateTopic, *call.ResizeTopic, *call.MovePartition, *call.DrainNode, *call.WithOptions:
		if move, ok := r.(*call.MovePartition); ok && s.avoids(move.To) {
			s.calls.replyOrigin(o, nil, refuseUnfit(move.To))
			return true
		}
		// These depend on node states, so a failure since the last tick goes into the log first.
		p.reconciler.Observe(s.now.Mono, s.Catalog())
		p.propose(m, p.reconciler.UpdateNodes(p.probe))
		return false
	default:
		return false
	}
	s.calls.replyOrigin(o, &call.Done{}, nil)
	return true
}

// rejoins reports whether a metadata change adds a node that may still run an abandoned replica.
func (p *placement) rejoins(c model.Change) bool {
	peer := p.s.peers.get(c.Add.Node)
	return c.Remove == 0 && peer != nil && peer.cluster != 0
}

// limitsCopy reports whether the copy rate applies to a replica's next read. It covers the data that
// existed when a move began. Limiting later messages could keep the replica behind forever.
func (p *placement) limitsCopy(m *member) bool {
	c := m.r.Group().Change
	return c.Add.ID == m.r.Self() && !c.Removed && m.copying.at < m.copying.backlogEnd && p.active()
}

// copySize keeps the bursts of a rate-limited copy short.
func (p *placement) copySize(m *member) uint32 {
	if rate := p.s.cfg.Placement.CopyRate; rate > 0 && p.limitsCopy(m) {
		return uint32(min(copyBytes, rate/reconcile.MaxIncoming+1))
	}
	return copyBytes
}

// chargeCopy counts copied bytes against the copy rate.
func (p *placement) chargeCopy(m *member, bytes int) {
	if !p.limitsCopy(m) {
		return
	}
	p.copiedBytes += uint64(bytes)
	m.copying.movedBytes += uint64(bytes)
	if rate := p.s.cfg.Placement.CopyRate; rate > 0 {
		const credit = 100 * time.Millisecond // so that the latency of a read does not lower the rate
		p.copyAt = max(p.copyAt, p.s.now.Mono.Add(-credit)).Add(time.Duration(uint64(bytes) * uint64(time.Second) / rate))
	}
}

// RebalanceStats describes a node's part in rebalancing. Counters run from the start.
type RebalanceStats struct {
	MovesStarted, CopiedBytes uint64
	// Only the metadata leader sets the rest.
	Plan        call.RebalanceStatus
	FailedNodes int
}

// Rebalance returns the current RebalanceStats.
func (s *Shard) Rebalance() RebalanceStats {
	p := &s.placement
	out := RebalanceStats{MovesStarted: p.movesStarted, CopiedBytes: p.copiedBytes}
	if r := s.Replica(model.MetaGroup); r != nil && r.Leading() && p.reconciler != nil {
		out.Plan = p.reconciler.LastStatus()
		for _, n := range s.Nodes() {
			if n.Health == model.NodeFailed {
				out.FailedNodes++
			}
		}
	}
	return out
}
