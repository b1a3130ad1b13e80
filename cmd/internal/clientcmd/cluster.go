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
	Status clusterStatusCmd `cmd:"" default:"withargs" help:"Show nodes, leaders and alarms, most urgent first."`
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
	s, err := checkEverything(ctx, cl)
	if err != nil {
		return err
	}
	if node := nodeWithQuorum(ctx, cl, directView, s); node != nil {
		if other, err := askDirectly(ctx, cl, node, checkEverything); err == nil {
			warn(p.std, []string{fmt.Sprintf("%s is cut off from a quorum, so this is the view of %s", s.GetSelf(),
				other.GetSelf())})
			s = other
		}
	}
	if p.json { // the text says it in its last lines
		warn(p.std, uncheckedOf(s))
	}
	return p.proto(s, func() error { return c.show(p, s) })
}

func checkEverything(ctx context.Context, cl *client.Client) (*tapedeckv1.GetClusterResponse, error) {
	return cl.CheckCluster(ctx, tapedeckv1.AlarmScope_ALARM_SCOPE_ALL)
}

func (c *clusterStatusCmd) show(p *printer, s *tapedeckv1.GetClusterResponse) error {
	leads := map[string]int{}
	for _, g := range s.GetGroups() {
		leads[g.GetLeader()]++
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
	fmt.Fprintln(p.out)
	showAlarms(p, s)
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

// groupName is what people call a group.
func groupName(g *tapedeckv1.GroupInfo) string {
	if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_PARTITION {
		return fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
	}
	return strings.ToLower(strings.TrimPrefix(g.GetKind().String(), "GROUP_KIND_"))
}
