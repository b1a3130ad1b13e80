package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/progress"
)

type clusterRecoverCmd struct {
	Flags
	waitFlags
	Lost  []string `help:"All nodes whose data is lost. Omit it to list past losses." placeholder:"NODE" xor:"do" env:"-"`
	Yes   bool     `help:"Recover, and accept the loss. Without it, only print the plan." env:"-"`
	Clear bool     `help:"Forget the losses of finished recoveries." xor:"do" env:"-"`
}

func (c *clusterRecoverCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	switch {
	case len(c.Lost) > 0:
		return explainNoMetadata(c.recover(ctx, cl, p))
	case c.Yes:
		return errors.New("--yes needs --lost")
	case c.Clear:
		if err := cl.ClearLosses(ctx); err != nil {
			return err
		}
	}
	losses, err := cl.ListLosses(ctx)
	if err != nil {
		return explainNoMetadata(err)
	}
	return p.proto(&tapedeckv1.ListLossesResponse{Losses: losses}, func() error {
		if len(losses) == 0 {
			return p.value(nil, "no losses are recorded")
		}
		return showLosses(p, losses)
	})
}

func explainNoMetadata(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == client.ReasonNoLeader {
		return fmt.Errorf("%w; if the metadata has lost its quorum too, first run tapedeck node recover", err)
	}
	return err
}

func (c *clusterRecoverCmd) recover(ctx context.Context, cl *client.Client, p *printer) error {
	status, err := cl.RecoverCluster(ctx, &tapedeckv1.RecoverClusterRequest{LostNodes: c.Lost, Confirm: c.Yes})
	if err != nil {
		return err
	}
	if c.Yes && !c.NoWait {
		err = c.wait(ctx, p.std, cl, status)
	}
	return errors.Join(p.proto(status, func() error { return showRecovery(p, status) }), err)
}

func isPendingLoss(l *tapedeckv1.Loss) bool { return l.GetPending() }

// wait updates the status until every recovered group has a leader.
func (c *clusterRecoverCmd) wait(ctx context.Context, std *cli.Stdio, cl *client.Client,
	status *tapedeckv1.RecoverClusterResponse) error {
	ctx, cancel := context.WithTimeout(ctx, c.Within)
	defer cancel()
	defer progress.Label(std.Err, "recovering")()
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

func showRecovery(p *printer, status *tapedeckv1.RecoverClusterResponse) error {
	losses := slices.Concat(status.GetRecorded(), status.GetPlanned())
	if len(losses) > 0 {
		if err := showLosses(p, losses); err != nil {
			return err
		}
	}
	switch {
	case len(status.GetPlanned()) > 0:
		return p.value(nil, "nothing was changed; to recover %s and refuse the lost data directories for ever, add --yes",
			cli.Count(len(status.GetPlanned()), "group"))
	case slices.ContainsFunc(losses, isPendingLoss):
		return p.value(nil, "follow the recovery with: tapedeck cluster recover")
	}
	return p.value(nil, "all groups have a quorum without the lost nodes; replace or remove those")
}

func showLosses(p *printer, losses []*tapedeckv1.Loss) error {
	var rows [][]any
	for _, l := range losses {
		survivor, lastChange := l.GetSurvivor(), "-"
		if l.GetNoReplica() {
			survivor = "none"
		}
		if t := l.GetLastChangeTime(); t != nil {
			lastChange = t.AsTime().Format(time.RFC3339)
		}
		lostFrom, end, resumeAt := "-", "-", "-"
		if offsets := l.GetOffsets(); offsets != nil {
			lostFrom = strconv.FormatUint(offsets.GetFirstOffset(), 10)
			end = strconv.FormatUint(offsets.GetEndOffset(), 10)
		}
		if offset := l.GetOffsets().GetResumeOffset(); offset > 0 {
			resumeAt = strconv.FormatUint(offset, 10)
		}
		rows = append(rows, []any{l.GetGroup(), survivor, lastChange, lostFrom, end, resumeAt, lossState(l)})
	}
	return p.table("GROUP SURVIVOR LAST-CHANGE LOST-FROM END RESUMES-AT STATE", rows)
}

func lossState(l *tapedeckv1.Loss) string {
	switch {
	case l.GetPending():
		return "recovering"
	case l.GetStartTime() == nil:
		return "planned"
	}
	return "recovered"
}
