package services

import (
	"fmt"
	"slices"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// judgeNodes sets the health of a view's groups, and returns the alarms about nodes and groups.
func judgeNodes(view *tapedeckv1.GetClusterResponse) []*tapedeckv1.Alarm {
	a := nodeAlarms{groupJudge: newGroupJudge(view)}
	for _, g := range view.GetGroups() {
		g.Health = a.healthOf(g)
	}
	a.findUnavailableGroups()
	a.findStorageFaults()
	a.findMissingNodes()
	a.findLosses()
	return a.found
}

type nodeAlarms struct {
	groupJudge
	found []*tapedeckv1.Alarm
}

func (a *nodeAlarms) add(kind tapedeckv1.AlarmKind, title, summary, advice string) *tapedeckv1.Alarm {
	alarm := &tapedeckv1.Alarm{Kind: kind, Title: title, Summary: summary, Advice: advice}
	a.found = append(a.found, alarm)
	return alarm
}

// addForGroups adds an alarm that names the groups with a condition, if there are any.
func (a *nodeAlarms) addForGroups(has func(*tapedeckv1.GroupInfo) bool, kind tapedeckv1.AlarmKind,
	title, problem, advice string,
) {
	var names, topics []string
	for _, g := range a.view.GetGroups() {
		if !has(g) {
			continue
		}
		names = append(names, groupName(g))
		// A hidden topic, such as orders:scheduled, belongs to the topic before the colon.
		topic, _, _ := strings.Cut(g.GetTopic(), ":")
		isNamed := topic != "" && !strings.HasPrefix(topic, "(") // see fromCluster
		if isNamed && len(topics) < maxNamed && !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	if len(names) > 0 {
		names = slices.Compact(names) // the coordinators share a name
		a.add(kind, title, someOf(names)+": "+problem+".", advice).Topics = topics
	}
}

func groupName(g *tapedeckv1.GroupInfo) string {
	if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_PARTITION {
		return fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
	}
	return strings.ToLower(strings.TrimPrefix(g.GetKind().String(), "GROUP_KIND_"))
}

func hasHealth(health tapedeckv1.GroupHealth) func(*tapedeckv1.GroupInfo) bool {
	return func(g *tapedeckv1.GroupInfo) bool { return g.GetHealth() == health }
}

func (a *nodeAlarms) findUnavailableGroups() {
	if len(a.view.GetGroups()) == 0 {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_NOT_READY, "Not ready", a.view.GetSelf()+" has no cluster metadata.",
			"Its log says what it is waiting for.")
	}
	a.addForGroups(hasHealth(tapedeckv1.GroupHealth_GROUP_HEALTH_NO_QUORUM), tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM,
		"No quorum", a.explainLostQuorums(), "Bring these nodes back with their data. Only if it is gone for good, "+
			"use `tapedeck cluster recover` (see docs/operations/recovery.md).")
	a.addForGroups(hasHealth(tapedeckv1.GroupHealth_GROUP_HEALTH_NO_LEADER), tapedeckv1.AlarmKind_ALARM_KIND_NO_LEADER,
		"No leader", "requests wait for an election", "If this lasts for more than a few seconds, read the nodes' logs.")
	a.addForGroups((*tapedeckv1.GroupInfo).GetLacksReplicas, tapedeckv1.AlarmKind_ALARM_KIND_TOO_FEW_REPLICAS,
		"Too few replicas", "there are fewer replicas than the topic asks for",
		"`tapedeck cluster rebalance --dry-run` shows the moves that add them, or what blocks those.")
}

func (a *nodeAlarms) explainLostQuorums() string {
	var emptied, stalled, unreachable []string
	for _, g := range a.view.GetGroups() {
		if g.GetHealth() == tapedeckv1.GroupHealth_GROUP_HEALTH_NO_QUORUM {
			v := a.votersOf(g)
			emptied = append(emptied, v.emptied...)
			stalled = append(stalled, v.stalled...)
			unreachable = append(unreachable, v.unreachable...)
		}
	}
	distinct := func(nodes []string) string { return someOf(slices.Compact(slices.Sorted(slices.Values(nodes)))) }
	var causes []string
	if len(emptied) > 0 {
		causes = append(causes, "their replicas on "+distinct(emptied)+" were in data directories that are no longer in use")
	}
	if len(stalled) > 0 {
		causes = append(causes, "their replicas on "+distinct(stalled)+" are on stalled disks")
	}
	if len(unreachable) > 0 {
		causes = append(causes, a.view.GetSelf()+" cannot reach their replicas on "+distinct(unreachable))
	}
	return strings.Join(causes, "; ")
}

func (a *nodeAlarms) findStorageFaults() {
	low := someOf(nodesWith(a.view, (*tapedeckv1.NodeInfo).GetDiskLow))
	const remedy = "enlarge the disk or shorten a topic's retention (see docs/operations/cluster.md#a-disk-fills-up)."
	a.addForGroups((*tapedeckv1.GroupInfo).GetLacksSpace, tapedeckv1.AlarmKind_ALARM_KIND_PUBLISHES_FAIL,
		"Publishes fail", "too few replicas are up and have disk space",
		"Start any node that is down, and on "+low+", "+remedy)
	if low != "" {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_DISK_LOW, "Disk nearly full", "Space is low on "+low+".",
			"Before any restart, "+remedy)
	}
	if stalled := someOf(nodesWith(a.view, (*tapedeckv1.NodeInfo).GetDiskStalled)); stalled != "" {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_DISK_STALLED, "Disk stalled", "No write completes on "+stalled+".",
			"Check the kernel log and the volume, and stop no other node (see docs/operations/cluster.md#a-disk-stalls).")
	}
	if failing := someOf(nodesWith(a.view, (*tapedeckv1.NodeInfo).GetObjectStoreUnusable)); failing != "" {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_OBJECT_STORE, "Object store", "It fails on "+failing+
			", so uploads and backups wait, and reads of evicted messages can fail.", "The log there has the error.")
	}
}

func (a *nodeAlarms) findMissingNodes() {
	var links []string
	runs := map[string]bool{a.view.GetSelf(): true}
	for _, link := range a.view.GetCutLinks() {
		links = append(links, link.GetNode()+" and "+link.GetOtherNode()+" run, but cannot reach each other")
		runs[link.GetNode()] = true
		runs[link.GetOtherNode()] = true
	}
	if len(links) > 0 {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_CUT_LINK, "Cut link", someOf(links)+".",
			"Repair the network, and stop no node until then.")
	}
	a.findUnreachableNodes(runs)
	if emptied := someOf(nodesWith(a.view, (*tapedeckv1.NodeInfo).GetOtherDirectory)); emptied != "" {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_DATA_DIRECTORY_MISSING, "Data directory missing",
			"Running on another data directory, and unable to rejoin so far: "+emptied+".",
			"If the old directory still exists, start the node with it.")
	}
}

// findUnreachableNodes leaves out the nodes that are known to run, unless their sign of life says more.
func (a *nodeAlarms) findUnreachableNodes(runs map[string]bool) {
	unreachable := nodesWith(a.view, func(n *tapedeckv1.NodeInfo) bool {
		isExplained := n.GetDiskStalled() || (runs[n.GetId()] && n.GetSignOfLife() == "")
		return !n.GetReachable() && !isExplained
	})
	if len(unreachable) == 0 {
		return
	}
	sentences := []string{a.view.GetSelf() + " cannot reach " + someOf(unreachable) + "."}
	advice := "A partition stays available while most of its replicas are up."
	for _, id := range unreachable[:min(len(unreachable), maxNamed)] {
		if sign := a.nodes[id].GetSignOfLife(); sign != "" {
			sentences = append(sentences, id+" may be running: "+sign+".")
		}
	}
	if slices.ContainsFunc(unreachable, func(id string) bool { return a.nodes[id].GetSignOfLife() == "" }) {
		advice += " Drain and remove any node that will not return."
	}
	a.add(tapedeckv1.AlarmKind_ALARM_KIND_NODE_UNREACHABLE, "Node unreachable", strings.Join(sentences, " "), advice)
}

func (a *nodeAlarms) findLosses() {
	a.addForGroups((*tapedeckv1.GroupInfo).GetUnrepaired, tapedeckv1.AlarmKind_ALARM_KIND_UNREADABLE_MESSAGES,
		"Unreadable messages", "corrupt messages could not be repaired", "`tapedeck topic get` names the offsets.")
	if losses := a.view.GetRecoveryLosses(); losses > 0 {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_RECOVERY_LOSSES, "May have lost data",
			"A recovery has continued "+countOf(losses, "raft group")+" from a surviving replica.",
			"Review the losses with `tapedeck cluster recover`, and then clear them.")
	}
	since := "the survivor's last change"
	if at := a.view.GetAccessCurrentTime(); at != nil {
		since = at.AsTime().Format(time.RFC3339)
	}
	if a.view.GetAccessSuspended() {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_ACCESS_SUSPENDED, "Access suspended",
			"Tokens and rules were changed after "+since+", and a recovery has lost those changes.",
			"With the admin token file, review `tapedeck token list` and `tapedeck acl list`, revoke again what was "+
				"revoked, and run `tapedeck cluster recover --confirm-access`.")
	} else if a.view.GetAccessCurrentTime() != nil {
		a.add(tapedeckv1.AlarmKind_ALARM_KIND_ACCESS_UNDONE, "Access changes undone",
			"Any change of tokens, rules and push settings between "+since+" and the recovery is lost.",
			"Revoke again what was revoked in that time.")
	}
}
