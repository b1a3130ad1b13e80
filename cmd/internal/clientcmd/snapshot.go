package clientcmd

import (
	"context"
	"fmt"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type snapshotCommands struct {
	Create snapshotCreateCmd `cmd:"" help:"Save a subscription's current cursors under a name."`
	List   snapshotListCmd   `cmd:"" help:"List a subscription's snapshots."`
	Delete snapshotDeleteCmd `cmd:"" help:"Delete a snapshot."`
}

type snapshotCreateCmd struct {
	Flags
	Ref  string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	Name string `arg:"" help:"Snapshot name."`
}

// run keeps the cursors.
func (c *snapshotCreateCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	s, err := cl.CreateSnapshot(ctx, c.Ref, c.Name)
	if err != nil {
		return err
	}
	return p.value(s, "snapshot %s of %s: %s", s.GetName(), c.Ref, placesOf(s))
}

// placesOf is a snapshot as subscription seek takes offsets.
func placesOf(s *tapedeckv1.Snapshot) string {
	var places []string
	for _, x := range s.GetCursors() {
		places = append(places, fmt.Sprintf("%d:%d", x.GetPartition(), x.GetCursor()))
	}
	return strings.Join(places, ",")
}

type snapshotListCmd struct {
	Flags
	Ref string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
}

// run lists the snapshots.
func (c *snapshotListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	list, err := cl.ListSnapshots(ctx, c.Ref)
	if err != nil {
		return err
	}
	return p.proto(&tapedeckv1.ListSnapshotsResponse{Snapshots: list}, func() error {
		rows := make([][]any, 0, len(list))
		for _, s := range list {
			rows = append(rows, []any{s.GetName(), moment(s.GetCreateTime()), placesOf(s)})
		}
		return p.table("SNAPSHOT CREATED CURSORS", rows)
	})
}

type snapshotDeleteCmd struct {
	Flags
	Ref  string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	Name string `arg:"" help:"Snapshot name."`
}

// run forgets the snapshot.
func (c *snapshotDeleteCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if err := cl.DeleteSnapshot(ctx, c.Ref, c.Name); err != nil {
		return err
	}
	return p.value(struct{}{}, "snapshot %s of %s deleted", c.Name, c.Ref)
}
