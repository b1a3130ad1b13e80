package nodecmd

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/apply"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// applyFiles makes a development cluster match the files. It makes no change that needs a confirmation.
func applyFiles(ctx context.Context, std *cli.Stdio, address string, files *apply.Files) error {
	cl, err := client.New(client.Config{Addresses: []string{address}})
	if err != nil {
		return err
	}
	defer cl.Close()
	plan, err := apply.NewPlan(ctx, cl, files, apply.Options{Name: "dev", KeepUndeclared: true})
	if err != nil {
		return err
	}
	if plan.Lossy() > 0 {
		return errors.New("nothing was changed, because the files would delete data; " +
			"start without --apply, and run tapedeck apply")
	}
	for _, note := range plan.Notes {
		std.Notef("warning: %s", note)
	}
	err = plan.Execute(ctx, cl, func(change *apply.Change, warnings []string) {
		for _, w := range warnings {
			std.Notef("warning: %s %s: %s", change.Kind, change.Name, w)
		}
	})
	if err == nil {
		std.Notef("apply: made %s", cli.Count(len(plan.Changes), "change"))
	}
	return err
}
