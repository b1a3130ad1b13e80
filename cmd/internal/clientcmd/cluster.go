package clientcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type clusterCommands struct {
	Status clusterStatusCmd `cmd:"" default:"withargs" help:"Show nodes, leaders and faults."`
	ID     clusterIDCmd     `cmd:"" help:"Print the cluster ID."`
	Wait   clusterWaitCmd   `cmd:"" help:"Wait until all nodes are reachable and all replicas are in sync."`

	Version clusterVersionCmd `cmd:"" help:"Show the cluster version and the versions that each node supports."`
	Upgrade clusterUpgradeCmd `cmd:"" help:"Finalize an upgrade: enable the new features and end rollback."`

	Rebalance clusterRebalanceCmd `cmd:"" help:"Wait for, list, pause or resume automatic repair and balancing."`
	Recover   clusterRecoverCmd   `cmd:"" help:"Continue from the surviving replicas after a quorum is lost for good."`
}

type clusterStatusCmd struct {
	Flags
	Groups bool `help:"Also list every Raft group."`
}

// run shows the cluster.
func (c *clusterStatusCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	s, err := cl.GetCluster(ctx)
	if err != nil {
		return err
	}
	if other := viewWithQuorum(ctx, cl, directView, s); other != nil {
		warn(p.std, []string{fmt.Sprintf("%s is cut off from a quorum, so this is the view of %s", s.GetSelf(),
			other.GetSelf())})
		s = other
	}
	warnOfSilentNodes(p, addNodeReports(ctx, cl, relayedView(min(c.Timeout, viewTimeout)), s))
	return p.proto(s, func() error { return c.show(p, s) })
}

func (c *clusterStatusCmd) show(p *printer, s *tapedeckv1.GetClusterResponse) error {
	leads, without, elsewhere := map[string]int{}, 0, 0
	for _, g := range s.GetGroups() {
		switch {
		case g.GetLeader() != "":
			leads[g.GetLeader()]++
		case slices.ContainsFunc(g.GetReplicas(), func(r *tapedeckv1.ReplicaInfo) bool { return r.GetNode() == s.GetSelf() }):
			without++
		default: // a node learns who leads there when somebody asks it for something
			elsewhere++
		}
	}
	rows := make([][]any, 0, len(s.GetNodes()))
	for _, n := range s.GetNodes() {
		role, isSelf := "", n.GetId() == s.GetSelf()
		if isSelf {
			role = "reachable (this node)"
		}
		state := nodeState(n, role, isSelf)
		rows = append(rows, []any{n.GetId(), n.GetAddress(), state, leads[n.GetId()]})
	}
	if err := p.table("NODE ADDRESS STATE LEADS", rows); err != nil {
		return err
	}
	for _, n := range s.GetNodes() {
		if sign := n.GetSignOfLife(); sign != "" {
			p.facts(n.GetId(), sign)
		}
	}
	showNodeFaults(p, s)
	for _, link := range s.GetCutLinks() {
		p.facts("CUT LINK", describeCutLink(link))
	}
	if len(s.GetGroups()) == 0 {
		p.facts("NOT READY", s.GetSelf()+" has no cluster metadata; its log says what it is waiting for")
	}
	if losses := s.GetRecoveryLosses(); losses > 0 {
		p.facts("recovered groups that MAY HAVE LOST DATA (see tapedeck cluster recover)", losses)
	}
	if text := accessWarning(s.GetAccessSuspended(), s.GetAccessCurrentTime()); text != "" {
		p.facts("ACCESS", text)
	}
	showGroups(p, s, "partitions with too few replicas", (*tapedeckv1.GroupInfo).GetLacksReplicas)
	showUnreadable(p, s)
	if without > 0 {
		p.facts("groups without a known leader", without)
	}
	if elsewhere > 0 {
		p.facts("groups on other nodes, leader not looked up", elsewhere)
	}
	showLostQuorums(p, s)
	if !c.Groups {
		return nil
	}
	fmt.Fprintln(p.out)
	rows = rows[:0]
	for _, g := range s.GetGroups() {
		var replicas []string
		for _, r := range g.GetReplicas() {
			name := r.GetNode()
			if r.GetLearner() {
				name += " (learner)"
			}
			replicas = append(replicas, name)
		}
		slices.Sort(replicas)
		rows = append(rows, []any{g.GetId(), groupName(g), g.GetLeader(), g.GetTerm(), strings.Join(replicas, ",")})
	}
	return p.table("GROUP WHAT LEADER TERM REPLICAS", rows)
}

func describeCutLink(link *tapedeckv1.CutLink) string {
	return fmt.Sprintf("%s and %s run, but cannot reach each other; repair the network, and stop no node until then",
		link.GetNode(), link.GetOtherNode())
}

// showGroups names the first groups that have a condition, if there are any.
func showGroups(p *printer, s *tapedeckv1.GetClusterResponse, title string, has func(*tapedeckv1.GroupInfo) bool) {
	p.facts(title, nameGroups(s, has))
}

func nameGroups(s *tapedeckv1.GetClusterResponse, has func(*tapedeckv1.GroupInfo) bool) string {
	const maxNamed = 5
	var names []string
	for _, g := range s.GetGroups() {
		if has(g) {
			names = append(names, groupName(g))
		}
	}
	if omitted := len(names) - maxNamed; omitted > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", omitted))
	}
	return strings.Join(names, ", ")
}

func showUnreadable(p *printer, s *tapedeckv1.GetClusterResponse) {
	showGroups(p, s, "partitions with UNREADABLE MESSAGES (see tapedeck topic get)",
		(*tapedeckv1.GroupInfo).GetUnrepaired)
}

// groupName is what people call a group.
func groupName(g *tapedeckv1.GroupInfo) string {
	if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_PARTITION {
		return fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
	}
	return strings.ToLower(strings.TrimPrefix(g.GetKind().String(), "GROUP_KIND_"))
}
