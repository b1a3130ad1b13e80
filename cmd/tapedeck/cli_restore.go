package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const restorePoll = 200 * time.Millisecond

type restoreCmd struct {
	clientFlags
	From          string `required:"" placeholder:"URL" help:"Object store with the backup. The new cluster must use it."`
	Source        string `placeholder:"ID" help:"Cluster to restore, if the store has backups of several."`
	TakeOwnership bool   `help:"Confirm that the source cluster is gone for good, so that its objects may be deleted."`
}

// Run starts a restore, waits for it and prints its report.
func (c *restoreCmd) Run(ctx context.Context, std *stdio) error {
	req := &tapedeckv1.RestoreClusterRequest{
		ObjectStore: c.From, SourceClusterId: c.Source, TakeOwnership: c.TakeOwnership,
	}
	if dir, ok := strings.CutPrefix(c.From, "file://"); ok {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return fmt.Errorf("--from: %w", err)
		}
		req.ObjectStore = "file://" + abs
	}
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		var problem string
		for {
			r, err := cl.RestoreCluster(ctx, req)
			if err != nil {
				return err
			}
			if r.GetDone() {
				return p.proto(r, func() error { return printRestore(std, p, r) })
			}
			if r.GetError() != "" && r.GetError() != problem {
				problem = r.GetError()
				_, _ = fmt.Fprintln(std.Err, "retrying:", problem)
			}
			select {
			case <-time.After(restorePoll):
			case <-ctx.Done():
				return fmt.Errorf("the restore may continue; run the command again for its report: %w", ctx.Err())
			}
		}
	})
}

func printRestore(std *stdio, p *printer, r *tapedeckv1.RestoreClusterResponse) error {
	at := func(t *timestamppb.Timestamp) string {
		if t == nil {
			return "-"
		}
		return t.AsTime().Format(time.RFC3339)
	}
	warn := func(name, warning string) {
		if warning != "" {
			_, _ = fmt.Fprintf(std.Err, "warning: %s: %s\n", name, warning)
		}
	}
	objects := "read-only; repeat with --take-ownership once the source is gone for good"
	if r.GetOwned() {
		objects = "owned by this cluster"
	}
	p.facts("restored from", r.GetSourceClusterId(), "catalog saved", at(r.GetCatalogTime()), "source objects", objects)
	var partitions, subscriptions [][]any
	for _, x := range r.GetPartitions() {
		warn(fmt.Sprintf("%s/%d", x.GetTopic(), x.GetPartition()), x.GetWarning())
		partitions = append(partitions,
			[]any{x.GetTopic(), x.GetPartition(), x.GetLogStart(), x.GetHighWatermark(), at(x.GetLastAppendTime())})
	}
	for _, x := range r.GetSubscriptions() {
		warn(x.GetSubscription(), x.GetWarning())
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
