package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

const restorePoll = 200 * time.Millisecond

// pushWarningEnd ends the warning that every restored push subscription has. The API has no kinds of warnings.
const pushWarningEnd = " posts nothing until you set its push URL and secret again"

type restoreCmd struct {
	Flags
	From           string `required:"" placeholder:"URL" help:"Object store with the backup. The new cluster must use it."`
	Source         string `placeholder:"ID" help:"Cluster to restore, if the store has backups of several."`
	TakeOwnership  bool   `help:"Confirm that the source cluster is gone for good, so that its objects may be deleted."`
	AcceptWarnings bool   `help:"Take ownership even if the report has warnings."`
}

// Run starts a restore, waits for it and prints its report.
func (c *restoreCmd) Run(ctx context.Context, std *cli.Stdio) error {
	if c.AcceptWarnings && !c.TakeOwnership {
		return errors.New("--accept-warnings needs --take-ownership")
	}
	req := &tapedeckv1.RestoreClusterRequest{ObjectStore: c.From, SourceClusterId: c.Source}
	if dir, ok := strings.CutPrefix(c.From, "file://"); ok {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return fmt.Errorf("--from: %w", err)
		}
		req.ObjectStore = "file://" + abs
	}
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		// Ownership deletes the source's manifests, which another attempt would need, so the report comes first.
		r, err := awaitRestore(ctx, std, cl, req)
		// An earlier source is accepted only with the request to own it.
		refusal, _ := errors.AsType[*client.Error](err)
		ancestor := c.Source != "" && refusal != nil && refusal.Code == connect.CodeFailedPrecondition
		if c.TakeOwnership && (ancestor || err == nil && (c.AcceptWarnings || len(restoreWarnings(r)) == 0)) {
			req.TakeOwnership = true
			r, err = awaitRestore(ctx, std, cl, req)
		}
		if err != nil {
			return err
		}
		if err := p.proto(r, func() error { return printRestore(p, r) }); err != nil {
			return err
		}
		warnings := restoreWarnings(r)
		warn(std, warnings)
		return restoreFailure(warnings, c.TakeOwnership && !r.GetOwned())
	})
}

// restoreFailure returns the error of a finished restore, or nil if it has no warnings.
func restoreFailure(warnings []string, ownershipRefused bool) error {
	mayLackData := slices.ContainsFunc(warnings, func(w string) bool { return !strings.HasSuffix(w, pushWarningEnd) })
	switch {
	case len(warnings) == 0:
		return nil
	case mayLackData && ownershipRefused:
		return errors.New("the restore has finished but may be incomplete, so ownership was not taken; " +
			"restore another copy of the store into a new cluster, or add --accept-warnings")
	case mayLackData:
		return errors.New("the restore has finished but may be incomplete; see the warnings")
	case ownershipRefused:
		return errors.New("the restore has finished, but ownership was not taken; " +
			"its only warnings are about push subscriptions and mean no loss of messages, so add --accept-warnings")
	}
	return errors.New("the restore has finished; its only warnings are about push subscriptions " +
		"and mean no loss of messages")
}

func awaitRestore(ctx context.Context, std *cli.Stdio, cl *client.Client, req *tapedeckv1.RestoreClusterRequest,
) (*tapedeckv1.RestoreClusterResponse, error) {
	var problem string
	for {
		r, err := cl.RestoreCluster(ctx, req)
		if err != nil || r.GetDone() {
			return r, err
		}
		if r.GetError() != "" && r.GetError() != problem {
			problem = r.GetError()
			_, _ = fmt.Fprintln(std.Err, "retrying:", problem)
		}
		select {
		case <-time.After(restorePoll):
		case <-ctx.Done():
			return nil, fmt.Errorf("the restore may continue; run the command again for its report: %w", ctx.Err())
		}
	}
}

func restoreWarnings(r *tapedeckv1.RestoreClusterResponse) []string {
	warnings := slices.Clone(r.GetWarnings())
	for _, x := range r.GetPartitions() {
		if x.GetWarning() != "" {
			warnings = append(warnings, fmt.Sprintf("%s/%d: %s", x.GetTopic(), x.GetPartition(), x.GetWarning()))
		}
	}
	for _, x := range r.GetSubscriptions() {
		if x.GetWarning() != "" {
			warnings = append(warnings, x.GetSubscription()+": "+x.GetWarning())
		}
	}
	return warnings
}

func printRestore(p *printer, r *tapedeckv1.RestoreClusterResponse) error {
	at := func(t *timestamppb.Timestamp) string {
		if t == nil {
			return "-"
		}
		return t.AsTime().Format(time.RFC3339)
	}
	objects := "read-only; repeat with --take-ownership once the source is gone for good"
	if r.GetOwned() {
		objects = "owned by this cluster"
	} else if len(restoreWarnings(r)) > 0 {
		objects = "read-only; read the warnings, and repeat with --take-ownership --accept-warnings " +
			"once the source is gone for good"
	}
	facts := []any{"restored from", r.GetSourceClusterId(), "catalog saved", at(r.GetCatalogTime()),
		"source objects", objects}
	for _, id := range r.GetUnownedClusterIds() {
		facts = append(facts, "earlier source", id+" is not owned, so its objects are never deleted; once it is gone "+
			"for good and the source is owned, repeat with --source "+id+" --take-ownership")
	}
	p.facts(facts...)
	var partitions, subscriptions [][]any
	for _, x := range r.GetPartitions() {
		partitions = append(partitions,
			[]any{x.GetTopic(), x.GetPartition(), x.GetLogStart(), x.GetHighWatermark(), at(x.GetLastAppendTime())})
	}
	for _, x := range r.GetSubscriptions() {
		subscriptions = append(subscriptions, []any{x.GetSubscription(), at(x.GetCursorTime()), x.GetClampedCursors()})
	}
	if err := p.table("TOPIC PARTITION START END LAST-MESSAGE", partitions); err != nil || subscriptions == nil {
		return err
	}
	if _, err := fmt.Fprintln(p.out); err != nil {
		return err
	}
	return p.table("SUBSCRIPTION SAVED CLAMPED", subscriptions)
}
