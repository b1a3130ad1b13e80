package world

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
)

// NoFalseAlarm names the check of FalseAlarm.
const NoFalseAlarm = "a healthy cluster reports no risk"

// FalseAlarm returns the first risk or problem that a cluster without faults reports, or "".
func FalseAlarm(w *World, observer *Node) string {
	t := truth{w: w}
	t.serving = slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return !n.Up })
	firing := FiringAlerts(t.serving...)
	for _, alert := range slices.Sorted(maps.Keys(firing)) {
		if firing[alert] {
			return fmt.Sprintf("the condition of %s holds", alert)
		}
	}
	for _, n := range t.serving {
		if !n.Host.Shard().CaughtUp() {
			return fmt.Sprintf("%s is not ready", n.ID)
		}
	}
	result, err := t.ask(observer, &call.GetCluster{})
	if err != nil {
		return fmt.Sprintf("%s gives no status: %v", observer.ID, err)
	}
	if cut := result.(*call.GetClusterResult).CutLinks; len(cut) > 0 {
		return fmt.Sprintf("%s reports the cut links %v", observer.ID, cut)
	}
	for _, n := range result.(*call.GetClusterResult).Nodes {
		if !n.Reachable || n.DiskLow {
			return fmt.Sprintf("%s reports %s with reachable=%t and disk_low=%t", observer.ID, n.ID, n.Reachable, n.DiskLow)
		}
	}
	for _, topic := range observer.Host.Shard().Catalog().Topics() {
		if topic.IsHidden() {
			continue // it is described with its topic
		}
		result, err := t.ask(observer, &call.GetTopic{Name: topic.Name})
		if err != nil {
			return fmt.Sprintf("%s does not describe %s: %v", observer.ID, topic.Name, err)
		}
		if problem := topicProblem(w, result.(*call.GetTopicResult)); problem != "" {
			return fmt.Sprintf("the status of %s says: %s", topic.Name, problem)
		}
	}
	return ""
}

func topicProblem(w *World, r *call.GetTopicResult) string {
	partitions := r.Partitions
	if r.Scheduled != nil {
		partitions = append(slices.Clone(partitions), *r.Scheduled)
	}
	for _, p := range partitions {
		warnings := slices.DeleteFunc(slices.Clone(p.Warnings), func(warning string) bool {
			return w.Excused(deletionWarningLasts, strings.HasPrefix(warning, "compaction has enlarged")) ||
				(strings.Contains(warning, "clock") && w.LacksGoodClocks())
		})
		switch {
		case len(warnings) > 0:
			return warnings[0]
		case p.Err != nil:
			return p.Err.Error()
		case p.AtRisk:
			return fmt.Sprintf("partition %d is at risk", p.Partition)
		case p.Tier != nil && p.Tier.Problem != "":
			return p.Tier.Problem
		case p.Compaction != nil && p.Compaction.Problem != "":
			return p.Compaction.Problem
		}
	}
	return ""
}
