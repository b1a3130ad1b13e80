package core

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// This file applies a change of the catalog to the replicas on this node. It visits those that the change concerns.

// catalogFollower creates and drops the node's replicas as the catalog changes.
type catalogFollower struct {
	*env
	s       *Shard
	version uint64                 // catalog version last looked at
	seen    uint64                 // newest catalog version that replicas were created or dropped by
	leaving map[model.GroupID]bool // partitions dropped here, not yet durably

	catalogWasBehind bool // followGroups skipped a change, so the next one follows all groups
}

// catalogMoved follows meta: groups to create and drop here, then everyone who
// waits for news.
func (cf *catalogFollower) catalogMoved() bool {
	s := cf.s
	if s.meta == nil || s.meta.Catalog().Version() == cf.version {
		return false
	}
	cf.version = s.meta.Catalog().Version()
	cf.followDiff(s.meta.TakeDiff())
	recoveryHost{gateHost{s}}.followCatalog()
	s.gate.CatalogChanged()
	return true
}

// followDiff creates and drops replicas, and then tells the leaders.
func (cf *catalogFollower) followDiff(diff meta.Diff) {
	s := cf.s
	if diff.All || cf.catalogWasBehind {
		cf.followCatalog()
	} else {
		cf.followGroups(diff.Groups)
	}
	if diff.All || diff.Brokers {
		s.kafkaLeaders.Changed()
	}
	if diff.All {
		for _, m := range s.members {
			cf.tellLeader(m)
		}
		return
	}
	for _, id := range diff.Partitions(s.Catalog()) {
		if m := s.byGroup[id]; m != nil && m.g.group.Kind == model.GroupPartition {
			cf.tellLeader(m)
		}
	}
	for _, id := range diff.Groups {
		s.kafkaLeaders.GroupChanged(id)
	}
	for _, m := range s.members {
		if m.id >= model.FirstPartitionGroup {
			break
		}
		if c, ok := m.machine.(coordinator); ok && m.r.Leading() {
			c.SubscriptionsChanged(m, diff.Subscriptions)
			s.runQueue.touch(m)
		}
	}
}

func (cf *catalogFollower) tellLeader(m *member) {
	if m.r.Leading() {
		m.machine.CatalogChanged(m)
		cf.s.runQueue.touch(m)
	}
}

// followCatalog is followGroups for all groups, of the catalog and of this node.
func (cf *catalogFollower) followCatalog() {
	s := cf.s
	ids := s.Replicas()
	for _, g := range s.meta.Catalog().Groups() {
		if s.byGroup[g.ID] == nil {
			ids = append(ids, g.ID)
		}
	}
	slices.Sort(ids)
	cf.catalogWasBehind = false
	cf.followGroups(ids)
}

// followGroups creates the replicas that the catalog places here, and drops those that it does not. The IDs ascend.
func (cf *catalogFollower) followGroups(ids []model.GroupID) {
	s := cf.s
	cat := s.meta.Catalog()
	for _, n := range cat.Nodes() {
		s.meetNode(*n)
	}
	// After a restart, the catalog can be older than the one that was acted on. Following it would bring a
	// dropped replica back as an empty voter.
	if cat.Version() < cf.seen {
		cf.catalogWasBehind = true
		return
	}
	var dropped []*member
	for _, id := range ids {
		if m := s.byGroup[id]; m != nil && !cf.followMember(cat, m) {
			dropped = append(dropped, m)
		}
	}
	s.dropMembers(dropped, cat.Version())
	for _, id := range ids {
		g, exists := cat.Group(id)
		if !exists || s.byGroup[id] != nil || cf.leaving[id] {
			continue
		}
		if _, here := s.replicaHere(g); here {
			s.createMember(*g, cat.Version())
		}
	}
}

// followMember passes a replica its group's definition. It returns false if the replica must be dropped.
func (cf *catalogFollower) followMember(cat call.Catalog, m *member) bool {
	s := cf.s
	g, exists := cat.Group(m.id)
	if !exists {
		return false
	}
	m.r.SetGroup(*g)
	s.runQueue.touch(m) // its claims and its duties as a leader may have changed
	id, here := s.replicaHere(g)
	switch {
	case here && id == m.r.Self():
	case m.id != model.MetaGroup:
		return false
	case here:
		cf.cfg.Probe.Hit(probe.MetaBeginsAgain)
		s.endMember(m) // the caller creates its successor, in one record
	default:
		cf.note("this node was removed from the cluster; stop it")
	}
	return true
}

func compareMember(m *member, id model.GroupID) int { return cmp.Compare(m.id, id) }
