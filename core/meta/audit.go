package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Audit checks that the catalog's indexes and references agree with its lists.
func (m *Machine) Audit(a *audit.Report) {
	s := m.state
	var partitions, aliases, partitionGroups int
	for _, t := range s.topics {
		a.Require("topics are indexed", s.index.topic[t.Name] == t && s.index.topicByID[t.ID] == t && t.ID < s.nextTopic)
		a.Require("a hidden topic has an owner with as many partitions", !t.IsHidden() || hasOwner(s, t))
		partitions += len(t.Partitions)
		for p, id := range t.Partitions {
			g := s.index.group[id]
			a.Require("a topic's partitions are groups of that topic", g != nil && g.Topic == t.ID && int(g.Partition) == p)
		}
	}
	for _, d := range s.subscriptions {
		a.Require("subscriptions are indexed", s.index.subscription[d.Ref()] == d && s.index.subscriptionByID[d.ID] == d &&
			(d.Alias == "" || s.index.alias[d.Alias] == d) && d.ID < s.nextSubscription)
		t := s.index.topicByID[d.Topic]
		a.Require("a subscription's topic retains its messages", t != nil && t.SubscriptionRetention >= d.Retention)
		a.Require("a subscription's coordinator exists", s.index.group[d.Coordinator] != nil)
		a.Require("a share group's subscriptions are indexed",
			d.Settings.ShareGroup == "" || slices.Contains(s.index.shareGroup[d.Settings.ShareGroup], d))
		aliases += audit.Count(d.Alias != "")
	}
	for _, g := range s.groups {
		a.Require("groups are indexed", s.index.group[g.ID] == g && g.ID < s.nextGroup)
		partitionGroups += audit.Count(g.Kind == model.GroupPartition)
		for i, r := range g.Replicas {
			a.Require("replicas have distinct nodes and issued IDs", r.ID < s.nextReplica &&
				!slices.ContainsFunc(g.Replicas[:i], func(o model.Replica) bool { return o.ID == r.ID || o.Node == r.Node }))
		}
	}
	a.Equal("topic index entries", len(s.index.topic)+len(s.index.topicByID), 2*len(s.topics))
	a.Equal("subscription index entries", len(s.index.subscription)+len(s.index.subscriptionByID), 2*len(s.subscriptions))
	a.Equal("aliases", len(s.index.alias), aliases)
	a.Equal("indexed groups", len(s.index.group), len(s.groups))
	a.Equal("partitions", partitions, partitionGroups)
	a.Require("the totals match the lists", s.totals.equal(s.recount()))
	a.AwaitsEntry("a metadata request", len(m.pending) > 0)
	a.HeldCalls += len(m.pending) + len(m.barriers)
	a.Pending("metadata requests", len(m.pending)+len(m.barriers))
}

// Contents returns the entries, for the simulator's check of snapshots.
func (l *producerList) Contents() any {
	var entries []producer
	for _, c := range l.chunks {
		entries = append(entries, c.entries...)
	}
	return []any{entries, l.entries, l.names}
}

func hasOwner(s *state, hidden *model.Topic) bool {
	_, ok := model.OwnerGroup(s, hidden.ID, model.Partition(len(hidden.Partitions)-1))
	return ok
}
