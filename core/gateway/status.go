package gateway

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (g *Gateway) serves(n model.NodeID) bool { return g.h.Up(n) && g.h.Reachable(n) }

// plausibleLeader returns a group's last known leader, or "" if it cannot still lead.
func (g *Gateway) plausibleLeader(id model.GroupID, known model.NodeID) model.NodeID {
	group, ok := g.h.Catalog().Group(id)
	if !ok || known == "" || !g.serves(known) {
		return ""
	}
	isPresent := func(r model.Replica) bool {
		disk := g.h.Contact(r.Node).Disk // the node can be back with another data directory
		return g.serves(r.Node) && (disk == 0 || disk == r.Disk)
	}
	if group.Change.ID == 0 && !group.GoesOnWithout(0, isPresent) {
		return ""
	}
	return known
}

// lossesTolerated counts a partition's healthy replicas beyond its quorum. The leader has named
// those that are behind.
func (g *Gateway) lossesTolerated(id model.GroupID, behind []model.NodeID) uint32 {
	group, ok := g.h.Catalog().Group(id)
	if !ok {
		return 0
	}
	spare := -(len(group.Replicas)/2 + 1)
	for _, r := range group.Replicas {
		if g.serves(r.Node) && !g.h.DiskLow(r.Node) && !slices.Contains(behind, r.Node) {
			spare++
		}
	}
	return uint32(max(spare, 0))
}

// lacksSpace reports whether a partition has a quorum, but none without a low disk.
func lacksSpace(h Host, group *model.Group) bool {
	isLow := func(r model.Replica) bool { return h.DiskLow(r.Node) }
	if group.Kind != model.GroupPartition || !slices.ContainsFunc(group.Replicas, isLow) {
		return false
	}
	if t, ok := h.Catalog().TopicByID(group.Topic); !ok || t.HoldsChunks() {
		return false // compaction may use a low disk
	}
	runs := func(r model.Replica) bool {
		// The leader may reach a node that this one cannot.
		isCutOff := func(l call.Link) bool { return l.A == r.Node || l.B == r.Node }
		serves := h.Up(r.Node) && h.Reachable(r.Node)
		return serves || slices.ContainsFunc(h.CutLinks(), isCutOff)
	}
	hasSpace := func(r model.Replica) bool { return runs(r) && !isLow(r) }
	return group.GoesOnWithout(0, runs) && !group.GoesOnWithout(0, hasSpace)
}

// withCutReplicas adds one end of each cut link between a partition's replicas to those that are behind. The two cannot
// form a quorum with each other.
func withCutReplicas(cat call.Catalog, id model.GroupID, cut []call.Link, behind []model.NodeID) []model.NodeID {
	group, ok := cat.Group(id)
	if !ok {
		return behind
	}
	counts := func(n model.NodeID) bool {
		isOnNode := func(r model.Replica) bool { return r.Node == n }
		return slices.ContainsFunc(group.Replicas, isOnNode) && !slices.Contains(behind, n)
	}
	for _, link := range cut {
		if counts(link.A) && counts(link.B) {
			behind = append(slices.Clone(behind), link.B)
		}
	}
	return behind
}

func deadLetterSources(cat call.Catalog, topic string) (sources []string) {
	if cat.CountDeadLetterSources(topic) == 0 {
		return nil
	}
	for _, s := range cat.Subscriptions() {
		if s.Settings.DeadLetterTopic == topic && s.DetachedTopic == "" {
			sources = append(sources, s.TopicName)
		}
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}
