package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A partition's status comes from its leader, so a damaged follower keeps reporting to that.
// The risk ends when the reports do. A lost range is not reported: all replicas lack it, so it takes
// nothing from the number of failures that the partition tolerates.

const (
	damageReportInterval = 500 * time.Millisecond
	damageReportLifetime = 3 * damageReportInterval
)

// replicaDamage is a replica's knowledge of its own damage, and a leader's of its followers'.
type replicaDamage struct {
	ranges   []*damagedRange // its part of segmentReader.ranges
	running  *damagedRange   // nil: none is being repaired
	reportAt model.Mono
	reported map[model.NodeID]model.Mono // the last report of each follower

	verification verification
}

// reportDamage sends the reports that are due.
func (sr *segmentReader) reportDamage() {
	if len(sr.ranges) == 0 {
		return
	}
	sr.wakeAt(sr.now.Mono.Add(damageReportInterval))
	if sr.s.Catalog() == nil {
		return
	}
	for _, r := range sr.ranges {
		m := r.member
		leader, known := m.r.LeaderNode()
		if r.isLost() || !known || leader == sr.cfg.Self || sr.now.Mono < m.damage.reportAt {
			continue
		}
		m.damage.reportAt = sr.now.Mono.Add(damageReportInterval)
		sr.s.ask(leader, sr.newAsk(), m.id, &call.ReportDamage{})
	}
}

// takeDamageReport notes that a node's replica is damaged.
func (m *member) takeDamageReport(from model.NodeID) {
	if !slices.ContainsFunc(m.others(), func(r model.Replica) bool { return r.Node == from }) {
		return
	}
	if m.damage.reported == nil {
		m.damage.reported = map[model.NodeID]model.Mono{}
	}
	m.damage.reported[from] = m.s.now.Mono
}

// withDamaged adds the nodes whose replicas are known to be damaged to a list.
func (m *member) withDamaged(nodes []model.NodeID) []model.NodeID {
	if slices.ContainsFunc(m.damage.ranges, func(r *damagedRange) bool { return !r.isLost() }) {
		nodes = append(nodes, m.s.cfg.Self)
	}
	for _, r := range m.r.Group().Replicas {
		at, reported := m.damage.reported[r.Node]
		if reported && m.s.now.Mono.Sub(at) < damageReportLifetime && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}
