package core

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"

	"github.com/tapedeck/tapedeck/core/internal/catalogdiff"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// This file applies a change of the catalog to the replicas on this node. It visits those that the change concerns.

// followDiff creates and drops replicas, and then tells the leaders.
func (s *Shard) followDiff(diff catalogdiff.Diff) {
	if diff.All || s.catalogWasBehind {
		s.followCatalog()
	} else {
		s.followGroups(diff.Groups)
	}
	if diff.All || diff.Brokers {
		s.kafkaLeaders.Changed()
	}
	if diff.All {
		for _, m := range s.members {
			s.tellLeader(m)
		}
		return
	}
	for _, id := range diff.Partitions(s.Catalog()) {
		if m := s.byGroup[id]; m != nil && m.g.group.Kind == model.GroupPartition {
			s.tellLeader(m)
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
			s.touch(m)
		}
	}
}

func (s *Shard) tellLeader(m *member) {
	if m.r.Leading() {
		m.machine.CatalogChanged(m)
		s.touch(m)
	}
}

// followCatalog is followGroups for all groups, of the catalog and of this node.
func (s *Shard) followCatalog() {
	ids := s.Replicas()
	for _, g := range s.meta.Catalog().Groups() {
		if s.byGroup[g.ID] == nil {
			ids = append(ids, g.ID)
		}
	}
	slices.Sort(ids)
	s.catalogWasBehind = false
	s.followGroups(ids)
}

// followGroups creates the replicas that the catalog places here, and drops those that it does not. The IDs ascend.
func (s *Shard) followGroups(ids []model.GroupID) {
	cat := s.meta.Catalog()
	for _, n := range cat.Nodes() {
		s.meetNode(*n)
	}
	// After a restart, the catalog can be older than the one that was acted on. Following it would bring a
	// dropped replica back as an empty voter.
	if cat.Version() < s.seen {
		s.catalogWasBehind = true
		return
	}
	var dropped []*member
	for _, id := range ids {
		if m := s.byGroup[id]; m != nil && !s.followMember(cat, m) {
			dropped = append(dropped, m)
		}
	}
	s.dropMembers(dropped, cat.Version())
	for _, id := range ids {
		g, exists := cat.Group(id)
		if !exists || s.byGroup[id] != nil || s.leaving[id] {
			continue
		}
		if _, here := s.replicaHere(g); here {
			s.createMember(*g, cat.Version())
		}
	}
}

// followMember passes a replica its group's definition. It returns false if the replica must be dropped.
func (s *Shard) followMember(cat call.Catalog, m *member) bool {
	g, exists := cat.Group(m.id)
	if !exists {
		return false
	}
	m.r.SetGroup(*g)
	s.touch(m) // its claims and its duties as a leader may have changed
	id, here := s.replicaHere(g)
	switch {
	case here && id == m.r.Self():
	case m.id != model.MetaGroup:
		return false
	case here:
		s.cfg.Probe.Hit(probe.MetaBeginsAgain)
		s.endMember(m) // the caller creates its successor, in one record
	default:
		s.note("this node was removed from the cluster; stop it")
	}
	return true
}

func compareMember(m *member, id model.GroupID) int { return cmp.Compare(m.id, id) }
