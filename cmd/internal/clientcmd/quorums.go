package clientcmd

import (
	"context"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// nodeWithQuorum returns a node that misses no quorum, if s does and cannot reach that node. Otherwise it returns nil.
func nodeWithQuorum(ctx context.Context, cl *client.Client, viewOf viewFunc, s *tapedeckv1.GetClusterResponse,
) *tapedeckv1.NodeInfo {
	if findAlarm(s, tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, viewTimeout) // for all of them, which are probably down
	defer cancel()
	for _, n := range s.GetNodes() {
		if n.GetReachable() || n.GetDiskStalled() || n.GetId() == s.GetSelf() {
			continue
		}
		view, err := viewOf(ctx, cl, n)
		isOfCluster := err == nil && view.GetClusterId() == s.GetClusterId() && len(view.GetGroups()) > 0
		if isOfCluster && view.GetAlarmReport() != nil && findAlarm(view, tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM) == nil {
			return n
		}
	}
	return nil
}

// needsRecovery reports whether a group lacks a quorum, and a node no longer uses the data directory of its replica.
func needsRecovery(s *tapedeckv1.GetClusterResponse) bool {
	isLostVoter := func(r *tapedeckv1.ReplicaInfo) bool { return r.GetLost() && !r.GetLearner() }
	return slices.ContainsFunc(s.GetGroups(), func(g *tapedeckv1.GroupInfo) bool {
		return g.GetHealth() == tapedeckv1.GroupHealth_GROUP_HEALTH_NO_QUORUM &&
			slices.ContainsFunc(g.GetReplicas(), isLostVoter)
	})
}
