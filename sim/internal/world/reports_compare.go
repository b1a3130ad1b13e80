package world

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in reports*.go compares what a simulated cluster tells its operator with what is true: the
// cluster and topic status, the planned moves, and the conditions of the shipped alerts.
//
// Nodes need time to notice a failure. The caller therefore keeps the faults unchanged, on a
// network without loss, and repeats Compare until it finds no difference or a deadline passes.

// ReportsInvariant names a difference between a report and the truth.
const ReportsInvariant = "reports match the truth"

const requestTimeout = 6 * time.Second

// truth is what the simulator knows without asking a node.
type truth struct {
	w       *World
	serving []*Node
}

// CompareReports returns the first report that is wrong or too optimistic, or "". It asks one node for
// the status. Nodes that are down count as absent, as do those in cutOff, which still run.
func CompareReports(w *World, observer *Node, cutOff ...*Node) string {
	t := truth{w, slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool {
		return !n.Up || slices.Contains(cutOff, n)
	})}
	result, err := t.ask(observer, &call.GetCluster{})
	if err != nil {
		return fmt.Sprintf("%s gives no status: %v", observer.ID, err)
	}
	status := result.(*call.GetClusterResult)
	if wrong := cmp.Or(t.compareCluster(status), t.compareAlerts(status)); wrong != "" {
		return wrong
	}
	if present, quorum := t.voters(&status.Groups[0].Group); present < quorum {
		return "" // topics cannot be described without the metadata
	}
	for _, topic := range observer.Host.Shard().Catalog().Topics() {
		if topic.IsHidden() {
			continue // it is described with its topic
		}
		result, err := t.ask(observer, &call.GetTopic{Name: topic.Name})
		if err != nil {
			return fmt.Sprintf("%s does not describe %s: %v", observer.ID, topic.Name, err)
		}
		if wrong := t.compareTopic(observer.Host.Shard().Catalog(), result.(*call.GetTopicResult)); wrong != "" {
			return wrong
		}
	}
	return ""
}

func (t truth) ask(n *Node, q call.Client) (result call.ClientResult, err *model.Error) {
	err = model.Errorf(model.Unavailable, "no response")
	done := false
	t.w.Call(n, "operator", q, requestTimeout, func(r call.ClientResult, e *model.Error) {
		result, err, done = r, e, true
	})
	t.w.Run(2*requestTimeout, func() bool { return done })
	return result, err
}

func (t truth) serves(id model.NodeID) bool { return slices.Contains(t.serving, t.w.Node(id)) }

// voters returns how many of a group's voters serve, and how many the group needs.
func (t truth) voters(g *model.Group) (present, quorum int) {
	for _, r := range g.Replicas {
		if !r.Learner && t.serves(r.Node) && t.w.Node(r.Node).Host.Disk() == r.Disk {
			present++
		}
	}
	return present, Voters(g)/2 + 1
}

// behind returns how many of a group's serving voters lack more entries than can be under way.
func (t truth) behind(g *model.Group) (count int) {
	const underWay = 4
	leader := t.w.LeaderOf(g.ID)
	for _, r := range g.Replicas {
		if leader == nil || r.Learner || !t.serves(r.Node) || t.w.Node(r.Node).Host.Disk() != r.Disk {
			continue
		}
		own := t.w.Node(r.Node).Host.Shard().Replica(g.ID)
		if own != nil && own.View().Last+underWay < leader.Host.Shard().Replica(g.ID).View().Commit {
			count++
		}
	}
	return count
}

func (t truth) lowOnSpace(id model.NodeID) bool {
	free, err := t.w.Node(id).Disk.FS().Free()
	return err == nil && t.serves(id) && free < t.w.Opts.Limits.FreeLow
}

func (t truth) compareCluster(s *call.GetClusterResult) string {
	if len(s.Groups) == 0 {
		return fmt.Sprintf("%s is not part of the cluster", s.Self)
	}
	for _, n := range s.Nodes {
		if n.Reachable != t.serves(n.ID) {
			return fmt.Sprintf("%s reports %s with reachable=%t", s.Self, n.ID, n.Reachable)
		}
		if t.lowOnSpace(n.ID) && !n.DiskLow {
			return fmt.Sprintf("%s does not report the low disk of %s", s.Self, n.ID)
		}
	}
	for _, g := range s.Groups {
		present, quorum := t.voters(&g.Group)
		if g.Leader != "" && (!t.serves(g.Leader) || present < quorum) {
			return fmt.Sprintf("%s names %s as the leader of group %d", s.Self, g.Leader, g.ID)
		}
		if g.Complete && present < Voters(&g.Group) {
			return fmt.Sprintf("%s reports group %d as complete", s.Self, g.ID)
		}
	}
	return ""
}

func (t truth) compareAlerts(s *call.GetClusterResult) string {
	var expected []Alert
	for _, n := range s.Nodes {
		if !t.serves(n.ID) {
			expected = append(expected, PeerUnreachable)
		} else if t.lowOnSpace(n.ID) {
			expected = append(expected, DiskLow)
		}
	}
	firing := FiringAlerts(t.serving...)
	for _, g := range s.Groups {
		underReplicated, leaderless := alertsFor(g.Kind)
		switch present, quorum := t.voters(&g.Group); {
		case firing[NoMetadataLeader]: // it replaces the alerts on groups
		case present < quorum:
			expected = append(expected, leaderless)
		case present < Voters(&g.Group):
			expected = append(expected, underReplicated)
		}
	}
	for _, a := range expected {
		if !firing[a] {
			return fmt.Sprintf("the condition of %s does not hold", a)
		}
	}
	return ""
}

func (t truth) compareTopic(cat call.Catalog, r *call.GetTopicResult) string {
	for i := range r.Partitions {
		p := &r.Partitions[i]
		wrong := t.comparePartition(cat, r.Topic.Partitions[i], p)
		if chunks, ok := model.ChunkGroup(cat, r.Topic.ID, p.Partition); ok && wrong == "" {
			wrong = t.compareDurability(cat, chunks, p)
		}
		if wrong != "" {
			return fmt.Sprintf("the status says that %s/%d %s", r.Topic.Name, p.Partition, wrong)
		}
	}
	staging, ok := cat.Topic(model.StagingName(r.Topic.Name))
	if !ok {
		return ""
	}
	if r.Scheduled == nil {
		return "the status omits " + staging.Name
	}
	if wrong := t.comparePartition(cat, staging.Partitions[0], r.Scheduled); wrong != "" {
		return fmt.Sprintf("the status says that %s %s", staging.Name, wrong)
	}
	return ""
}

func (t truth) comparePartition(cat call.Catalog, id model.GroupID, p *call.PartitionStatus) string {
	g, ok := cat.Group(id)
	if !ok {
		return ""
	}
	switch present, quorum := t.voters(g); {
	case p.Leader != "" && !t.serves(p.Leader):
		return "is led by " + string(p.Leader)
	case present < quorum && p.Err == nil:
		return "is available"
	}
	return t.compareDurability(cat, id, p)
}

// compareDurability requires that a status is no better than a group that it depends on.
func (t truth) compareDurability(cat call.Catalog, id model.GroupID, p *call.PartitionStatus) string {
	g, ok := cat.Group(id)
	if !ok {
		return ""
	}
	present, quorum := t.voters(g)
	switch current := present - t.behind(g); {
	case current < Voters(g) && !p.AtRisk:
		return "is not at risk"
	case int(p.LossesTolerated) > max(0, current-quorum) && g.Change.ID == 0:
		return fmt.Sprintf("tolerates %d more losses", p.LossesTolerated)
	}
	return ""
}
