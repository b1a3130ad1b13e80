package clientcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// lostQuorums describes the groups that have no majority of their replicas, as one node sees them.
type lostQuorums struct {
	self   string
	groups []string

	// The nodes of the missing replicas.
	emptied     []string // no longer use the replica's data directory
	stalled     []string
	unreachable []string
}

func findLostQuorums(s *tapedeckv1.GetClusterResponse) lostQuorums {
	isReachable := map[string]bool{}
	for _, n := range s.GetNodes() {
		isReachable[n.GetId()] = n.GetReachable()
	}
	isReachable[s.GetSelf()] = true
	stalledNodes := nodesWith(s, (*tapedeckv1.NodeInfo).GetDiskStalled)

	q := lostQuorums{self: s.GetSelf()}
	for _, g := range s.GetGroups() {
		// A leader can reach nodes that this one cannot. During a change, the listed replicas may not be the voters.
		hasLeader := g.GetLeader() != ""
		if hasLeader && g.GetChanging() {
			continue
		}
		var emptied, stalled, unreachable []string
		voters := 0
		for _, r := range g.GetReplicas() {
			if r.GetLearner() {
				continue
			}
			voters++
			switch {
			case r.GetLost():
				emptied = append(emptied, r.GetNode())
			case slices.Contains(stalledNodes, r.GetNode()):
				stalled = append(stalled, r.GetNode())
			case !hasLeader && !isReachable[r.GetNode()]:
				unreachable = append(unreachable, r.GetNode())
			}
		}
		if present := voters - len(emptied) - len(stalled) - len(unreachable); present > voters/2 {
			continue
		}
		q.groups = append(q.groups, groupName(g))
		q.emptied = append(q.emptied, emptied...)
		q.stalled = append(q.stalled, stalled...)
		q.unreachable = append(q.unreachable, unreachable...)
	}
	q.groups = slices.Compact(q.groups) // the coordinators share a name
	return q
}

// viewWithQuorum returns the view of a node that s counts among a lost quorum, if that node misses no quorum itself.
// It returns nil if there is none.
func viewWithQuorum(ctx context.Context, cl *client.Client, viewOf viewFunc, s *tapedeckv1.GetClusterResponse,
) *tapedeckv1.GetClusterResponse {
	unreachable := findLostQuorums(s).unreachable
	ctx, cancel := context.WithTimeout(ctx, viewTimeout) // for all of them, which are probably down
	defer cancel()
	for _, n := range s.GetNodes() {
		if !slices.Contains(unreachable, n.GetId()) {
			continue
		}
		view, err := viewOf(ctx, cl, n)
		isOfCluster := err == nil && view.GetClusterId() == s.GetClusterId() && len(view.GetGroups()) > 0
		if isOfCluster && len(findLostQuorums(view).groups) == 0 {
			return view
		}
	}
	return nil
}

// explain returns the groups, the cause and the action on a line each, or "" if all groups have a quorum.
func (q lostQuorums) explain() string {
	if len(q.groups) == 0 {
		return ""
	}
	var causes []string
	if len(q.emptied) > 0 {
		causes = append(causes, "their replicas on "+distinctNames(q.emptied)+
			" were in data directories that are no longer in use")
	}
	if len(q.stalled) > 0 {
		causes = append(causes, "their replicas on "+distinctNames(q.stalled)+" are on stalled disks")
	}
	if len(q.unreachable) > 0 {
		causes = append(causes, q.self+" cannot reach their replicas on "+distinctNames(q.unreachable))
	}
	return fmt.Sprintf("NO QUORUM  %s\ncause      %s\naction     bring these nodes back with their data; "+
		"only if it is gone for good, use tapedeck cluster recover (see docs/operations/recovery.md)",
		someOf(q.groups), strings.Join(causes, "; "))
}

func distinctNames(names []string) string {
	return someOf(slices.Compact(slices.Sorted(slices.Values(names))))
}

// showLostQuorums says why groups can elect no leader.
func showLostQuorums(p *printer, s *tapedeckv1.GetClusterResponse) {
	if text := findLostQuorums(s).explain(); text != "" {
		_ = p.value(nil, "%s", text) // out's error shows at the next write
	}
}
