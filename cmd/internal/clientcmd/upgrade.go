package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type clusterUpgradeCmd struct {
	Flags
	DryRun bool `help:"Check that every node is ready, and change nothing."`
}

// run finalizes an upgrade.
func (c *clusterUpgradeCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	r, err := cl.UpgradeCluster(ctx, &tapedeckv1.UpgradeClusterRequest{DryRun: c.DryRun})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == client.ReasonUnknownOutcome {
		// Not wrapped: the general hint for this reason would blame a leader.
		return fmt.Errorf("%s\n  check the progress with: tapedeck cluster version", err.Error())
	}
	if err != nil {
		return err
	}
	return p.proto(r, func() error {
		from, to := r.GetPreviousVersion(), r.GetVersion()
		text := fmt.Sprintf("upgraded the cluster from version %d to %d; nodes can no longer roll back", from, to)
		if from == to {
			text = fmt.Sprintf("the cluster is already at version %d; nothing changed", to)
		} else if c.DryRun {
			text = fmt.Sprintf("the cluster can be upgraded from version %d to %d; nothing changed", from, to)
		}
		_, err := fmt.Fprintln(p.out, text)
		return err
	})
}

type clusterVersionCmd struct{ Flags }

// run shows the cluster version and each node's versions.
func (c *clusterVersionCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	s, err := cl.GetCluster(ctx)
	if err != nil {
		return err
	}
	if s.GetClusterVersion() == 0 {
		return fmt.Errorf("node %s has not joined a cluster yet; set --server to another node", s.GetSelf())
	}
	s.Groups = nil
	err = p.proto(s, func() error {
		p.facts("cluster version", s.GetClusterVersion())
		var rows [][]any
		for _, n := range s.GetNodes() {
			supports, requires := "unknown", "unknown"
			if n.GetReachable() && n.GetSupportedVersion() != 0 {
				supports, requires = strconv.Itoa(int(n.GetSupportedVersion())), strconv.Itoa(int(n.GetPreparedVersion()))
			}
			rows = append(rows, []any{n.GetId(), supports, requires})
		}
		return p.table("NODE SUPPORTED PREPARED", rows)
	})
	return cmp.Or(err, checkVersionsComplete(s))
}
