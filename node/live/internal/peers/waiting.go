package peers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A node that does not get ready says whom it waits for: the first time after
// firstWait, then after twice as long each, up to lastWait.
const (
	firstWait = 3 * time.Second
	lastWait  = 5 * time.Minute
)

func (s *Startup) waitReason(r *call.GetClusterResult) string {
	if len(s.Join) > 0 && len(r.Groups) == 0 {
		return "waiting to join: the cluster needs a quorum, and its nodes must reach this one at " +
			s.Directory.PeerAddress(s.Engine.ID())
	}
	return waitingFor(r)
}

// waitingFor says whom a node without a leader waits for, and what to do.
func waitingFor(r *call.GetClusterResult) string {
	var missing []string
	for _, s := range r.Nodes {
		if !s.Reachable && s.Node.ID != r.Self {
			missing = append(missing, fmt.Sprintf("%s (%s)", s.Node.ID, s.Node.Address))
		}
	}
	need := "a new cluster needs all of its nodes to start once, and joining an existing cluster needs a quorum"
	if up, needed, voters := voters(r); voters > 0 {
		if len(missing) == 0 {
			return "waiting for a leader: all nodes respond; if this persists, most of them have empty data directories or " +
				"their --peers differ: run tapedeck cluster wait to see which"
		}
		need = fmt.Sprintf("of %d voting nodes, %d must be up; currently up: %d", voters, needed, up)
	}
	if len(missing) == 0 {
		return "waiting for a leader: all nodes respond; " + need
	}
	return fmt.Sprintf("waiting for %s: start the missing nodes, each with its own --data and the same --peers; %s",
		strings.Join(missing, ", "), need)
}

// comparePeers tells the operator of a list of peers that is not the cluster's.
func (s *Startup) comparePeers(ctx context.Context, r *call.GetClusterResult) {
	if len(s.Peers) == 0 || len(s.Join) > 0 || otherPeers(s.Peers, r) == "" {
		return
	}
	// After a start this node's catalog may be an old one: a list of topics brings the newest.
	if _, err := s.Engine.Submit(ctx, &call.ListTopics{}, 0); err != nil {
		return
	}
	result, _ := s.Engine.Submit(ctx, &call.GetCluster{Group: model.MetaGroup}, 0)
	if r, ok := result.(*call.GetClusterResult); ok {
		if other := otherPeers(s.Peers, r); other != "" {
			s.Log.Info("the configured peers differ from the cluster's nodes", "how", other)
		}
	}
}

// otherPeers says how the configured nodes differ from the cluster's; "" if they do
// not. It is no error: who joins later is configured nowhere.
func otherPeers(configured []model.Node, r *call.GetClusterResult) string {
	var said []string
	for _, p := range configured {
		if !slices.ContainsFunc(r.Nodes, func(s call.NodeStatus) bool { return s.Node.ID == p.ID }) {
			said = append(said, fmt.Sprintf("%s is configured but not part of the cluster; it will join when it starts", p.ID))
		}
	}
	for _, s := range r.Nodes {
		if !slices.ContainsFunc(configured, func(p model.Node) bool { return p.ID == s.Node.ID }) {
			said = append(said, fmt.Sprintf("%s (%s) is not configured but is still part of the cluster",
				s.Node.ID, s.Node.Address))
		}
	}
	return strings.Join(said, "; ")
}

// voters counts the nodes that vote in the meta group and those of them that are
// up, this one included, and says how many are needed; all 0 before a founding.
func voters(r *call.GetClusterResult) (up, needed, all int) {
	reachable := map[model.NodeID]bool{r.Self: true}
	for _, s := range r.Nodes {
		reachable[s.Node.ID] = reachable[s.Node.ID] || s.Reachable
	}
	for _, g := range r.Groups {
		if g.Kind != model.GroupMeta {
			continue
		}
		for _, replica := range g.Replicas {
			if replica.Learner {
				continue
			}
			all++
			if reachable[replica.Node] {
				up++
			}
		}
		return up, all/2 + 1, all
	}
	return 0, 0, 0
}
