package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type clusterRecoverCmd struct {
	Flags
	waitFlags
	Lost []string `help:"All nodes whose data is lost. Omit it to list past losses." placeholder:"NODE" xor:"do" env:"-"`
	Yes  bool     `help:"Recover, and accept the loss. Without it, only print the plan." env:"-"`

	WithoutObjectStore bool `help:"Go on if the object store cannot be read, and lose what only it holds." env:"-"`

	Clear         bool `help:"Forget the losses of finished recoveries." xor:"do" env:"-"`
	ConfirmAccess bool `help:"Let the tokens and rules that a recovery has suspended work again." xor:"do" env:"-"`
}

func (c *clusterRecoverCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	switch {
	case len(c.Lost) > 0:
		return c.recover(ctx, cl, p)
	case c.Yes:
		return errors.New("--yes needs --lost")
	case c.WithoutObjectStore:
		return errors.New("--without-object-store needs --lost")
	case c.Clear:
		if err := cl.ClearLosses(ctx); err != nil {
			return err
		}
	case c.ConfirmAccess:
		if err := cl.ConfirmAccess(ctx); err != nil {
			return err
		}
		return p.proto(&tapedeckv1.ConfirmAccessResponse{}, func() error {
			return p.value(nil, "tokens and rules are in force; end the warnings with: tapedeck cluster recover --clear")
		})
	}
	return listLosses(ctx, cl, p)
}

func listLosses(ctx context.Context, cl *client.Client, p *printer) error {
	losses, err := cl.ListLosses(ctx)
	if err != nil {
		return err
	}
	cluster, err := cl.GetCluster(ctx)
	if err != nil {
		return err
	}
	list := &tapedeckv1.ListLossesResponse{Losses: losses, AccessSuspended: cluster.GetAccessSuspended()}
	return p.proto(list, func() error {
		// Damage is no part of the record, because a file that is put back ends it.
		defer printAlarm(p.out, findAlarm(cluster, tapedeckv1.AlarmKind_ALARM_KIND_UNREADABLE_MESSAGES))
		if len(losses) == 0 {
			return p.value(nil, "no losses are recorded")
		}
		return showLosses(p, losses, list.GetAccessSuspended())
	})
}

func (c *clusterRecoverCmd) recover(ctx context.Context, cl *client.Client, p *printer) error {
	ctx, cancel := context.WithTimeout(ctx, c.Within)
	defer cancel()
	stopProgress := cli.ProgressLabel(p.std.Err, "comparing the survivors and the backup")
	status, err := cl.RecoverCluster(ctx,
		&tapedeckv1.RecoverClusterRequest{LostNodes: c.Lost, Confirm: c.Yes, WithoutObjectStore: c.WithoutObjectStore})
	stopProgress()
	if c.Yes && err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%w; the recovery may have started, so repeat the command to finish it", cli.ErrInterrupted)
	}
	if err != nil {
		return err
	}
	if c.Yes && !c.NoWait {
		err = c.wait(ctx, p.std, cl, status)
	}
	nextSteps := ""
	if c.Yes {
		nextSteps = adviseOnLostNodes(c.Lost, lookAtCluster(ctx, cl))
	}
	return errors.Join(p.proto(status, func() error { return showRecovery(p, status, nextSteps) }), err)
}

func isPendingLoss(l *tapedeckv1.Loss) bool { return l.GetPending() }

// wait updates the status until every recovered group has a leader.
func (c *clusterRecoverCmd) wait(ctx context.Context, std *cli.Stdio, cl *client.Client,
	status *tapedeckv1.RecoverClusterResponse) error {
	defer cli.ProgressLabel(std.Err, "recovering")()
	for slices.ContainsFunc(status.GetRecorded(), isPendingLoss) {
		select {
		case <-time.After(watchEvery):
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return fmt.Errorf("%w; the recovery continues in the background", cli.ErrInterrupted)
			}
			return fmt.Errorf("stopped waiting after %s (--within); the recovery continues in the background, "+
				"and the logs of the survivors say what it waits for", c.Within)
		}
		losses, err := cl.ListLosses(ctx)
		if endsWait(err) {
			return err
		}
		if err == nil {
			status.Recorded = losses
		}
	}
	return nil
}
