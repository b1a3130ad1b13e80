package services

import (
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// groupJudge judges the raft groups of one view.
type groupJudge struct {
	view  *tapedeckv1.GetClusterResponse
	nodes map[string]*tapedeckv1.NodeInfo
}

func newGroupJudge(view *tapedeckv1.GetClusterResponse) groupJudge {
	j := groupJudge{view: view, nodes: map[string]*tapedeckv1.NodeInfo{}}
	for _, n := range view.GetNodes() {
		j.nodes[n.GetId()] = n
	}
	return j
}

// voters has the nodes of a group's voting replicas.
type voters struct {
	all []string

	emptied     []string // no longer use the replica's data directory
	stalled     []string
	unreachable []string
}

func (j groupJudge) votersOf(g *tapedeckv1.GroupInfo) (v voters) {
	for _, r := range g.GetReplicas() {
		if r.GetLearner() {
			continue
		}
		node := r.GetNode()
		v.all = append(v.all, node)
		switch {
		case r.GetLost():
			v.emptied = append(v.emptied, node)
		case j.nodes[node].GetDiskStalled():
			v.stalled = append(v.stalled, node)
		case !j.nodes[node].GetReachable() && node != j.view.GetSelf():
			v.unreachable = append(v.unreachable, node)
		}
	}
	return v
}

func (j groupJudge) healthOf(g *tapedeckv1.GroupInfo) tapedeckv1.GroupHealth {
	v := j.votersOf(g)
	hasLeader := g.GetLeader() != ""
	missing := len(v.emptied) + len(v.stalled)
	if !hasLeader { // a leader can reach nodes that this one cannot
		missing += len(v.unreachable)
	}
	// During a change, the listed replicas may not be the voters.
	hasQuorum := len(v.all)-missing > len(v.all)/2 || (hasLeader && g.GetChanging())
	isBetweenVoters := func(l *tapedeckv1.CutLink) bool {
		return slices.Contains(v.all, l.GetNode()) && slices.Contains(v.all, l.GetOtherNode())
	}
	switch {
	case !hasQuorum:
		return tapedeckv1.GroupHealth_GROUP_HEALTH_NO_QUORUM
	case !hasLeader && slices.Contains(v.all, j.view.GetSelf()): // this node need not know the leaders of other groups
		return tapedeckv1.GroupHealth_GROUP_HEALTH_NO_LEADER
	case g.GetLacksSpace():
		return tapedeckv1.GroupHealth_GROUP_HEALTH_PUBLISHES_FAIL
	case missing > 0 || len(v.unreachable) > 0 || g.GetLacksReplicas():
		return tapedeckv1.GroupHealth_GROUP_HEALTH_UNDER_REPLICATED
	case slices.ContainsFunc(j.view.GetCutLinks(), isBetweenVoters):
		return tapedeckv1.GroupHealth_GROUP_HEALTH_CUT_LINK
	case g.GetUnrepaired():
		return tapedeckv1.GroupHealth_GROUP_HEALTH_UNREADABLE_MESSAGES
	case g.GetRecovered():
		return tapedeckv1.GroupHealth_GROUP_HEALTH_POSSIBLE_DATA_LOSS
	case g.GetChanging():
		return tapedeckv1.GroupHealth_GROUP_HEALTH_MOVING
	}
	return tapedeckv1.GroupHealth_GROUP_HEALTH_HEALTHY
}

// outage has the raft groups without a quorum, to which a request would only time out.
type outage struct {
	metadata     bool
	coordinators map[uint64]bool
	topics       map[string]bool
}

func outageOf(view *tapedeckv1.GetClusterResponse) outage {
	o := outage{metadata: len(view.GetGroups()) == 0, coordinators: map[uint64]bool{}, topics: map[string]bool{}}
	judge := newGroupJudge(view)
	for _, g := range view.GetGroups() {
		if judge.healthOf(g) != tapedeckv1.GroupHealth_GROUP_HEALTH_NO_QUORUM {
			continue
		}
		switch g.GetKind() {
		case tapedeckv1.GroupKind_GROUP_KIND_PARTITION:
			o.topics[g.GetTopic()] = true
		case tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR:
			o.coordinators[g.GetId()] = true
		default:
			o.metadata = true
		}
	}
	return o
}
