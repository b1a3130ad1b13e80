package clientcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/apply"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

type applyCmd struct {
	Flags
	File   []string `short:"f" required:"" help:"${apply_file_help}" placeholder:"PATH" sep:"none" env:"-"`
	DryRun bool     `help:"Only print the differences. The exit code is 3 if there are any."`
	Prune  []string `help:"${prune_help}" placeholder:"PREFIX*" sep:"none" env:"-"`
	Yes    bool     `help:"Make the changes that are marked with !, such as deletions, without asking." env:"-"`

	PruneExcept      []string `help:"${prune_except_help}" placeholder:"PATTERN" sep:"none" env:"-"`
	RevokeUndeclared bool     `help:"Revoke the undeclared rules of each principal that the files name." env:"-"`
	KeepUndeclared   bool     `help:"Keep undeclared rules and pushes of uncertain origin, instead of failing." env:"-"`
	Name             string   `help:"${apply_name_help}" placeholder:"NAME" env:"-"`
}

// exitDifferences is the exit code of a dry run that finds differences.
const exitDifferences = 3

// Validate is called by the flag parser.
func (c *applyCmd) Validate() error { return c.options().Validate() }

func (c *applyCmd) options() apply.Options {
	return apply.Options{Prune: c.Prune, PruneExcept: c.PruneExcept, RevokeUndeclared: c.RevokeUndeclared,
		KeepUndeclared: c.KeepUndeclared, Name: c.Name}
}

// run makes the cluster match the files.
func (c *applyCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	var files *apply.Files
	err := cli.Interruptible(ctx, func() (err error) {
		files, err = apply.Load(c.File, p.std.In)
		return err
	})
	if err != nil {
		return err
	}
	plan, err := apply.NewPlan(ctx, cl, files, c.options())
	if err == nil && !c.DryRun {
		err = plan.Check()
	}
	if err != nil {
		return err
	}
	for _, change := range plan.Changes {
		if err := p.value(change, "%s", errtext.Escape(change.String(), "\n")); err != nil {
			return err
		}
	}
	for _, note := range plan.Unmatched {
		p.std.Notef("note: %s", note)
	}
	undeclared := listUndeclared(p.std, plan, files)
	warn(p.std, append(plan.Notes, plan.Denied()...))
	if len(plan.Changes) == 0 && !c.DryRun {
		// The cluster may still have to learn that these files declare its rules.
		if err := plan.Execute(ctx, cl, nil); err != nil {
			return err
		}
	}
	switch {
	case len(plan.Changes) > 0:
	case len(plan.Unmatched) > 0 || undeclared != "":
		p.std.Notef("no changes to make%s", undeclared)
		return nil
	default:
		p.std.Notef("the cluster matches the files")
		return nil
	}
	changes := cli.Count(len(plan.Changes), "change")
	if c.DryRun {
		p.std.Notef("dry run: %s to make%s", changes, undeclared)
		return cli.ExitCode(exitDifferences)
	}
	if plan.Lossy() > 0 && !c.Yes {
		if err := c.confirm(ctx, p.std, plan.Lossy()); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		if err := plan.Recheck(ctx, cl); err != nil {
			return err
		}
	}

	var made atomic.Int64
	stop := cli.ShowProgress(p.std.Err, func() string { return fmt.Sprintf("%d of %s made", made.Load(), changes) })
	err = plan.Execute(ctx, cl, func(change *apply.Change, warnings []string) {
		made.Add(1)
		for _, w := range warnings {
			p.std.Notef("warning: %s %s: %s", change.Kind, change.Name, w)
		}
	})
	stop()
	switch {
	case err == nil:
		p.std.Notef("made %s%s", changes, undeclared)
	case ctx.Err() != nil:
		p.std.Notef("made at least %d of %s; repeat the command to make the others", made.Load(), changes)
	}
	return err
}

// listUndeclared returns what the closing line must add.
func listUndeclared(std *cli.Stdio, plan *apply.Plan, files *apply.Files) (closing string) {
	for _, r := range plan.Undeclared {
		std.Notef("note: no file declares the rule %s", r)
	}
	for _, principal := range plan.UndeclaredQuotas {
		std.Notef("note: no file declares the quota of %s; tapedeck quota delete removes it", principal)
	}
	if n := len(plan.Undeclared); n > 0 {
		closing = ", but the cluster grants more than the files; "
		if !files.HasRules() {
			closing += "with a section rules, "
		}
		closing += "--revoke-undeclared would revoke " + cli.Count(n, "rule")
	}
	if n := len(plan.UndeclaredQuotas); n > 0 {
		closing += "; the files' principals keep " + cli.Count(n, "undeclared quota")
	}
	if n := plan.RulesOfOthers; n > 0 {
		closing += "; the cluster also has " + cli.Count(n, "rule") + " of principals that the files do not name"
	}
	if n := plan.QuotasOfOthers; n > 0 {
		closing += "; the cluster also has " + cli.Count(n, "quota") + " that the files do not declare"
	}
	return closing
}

func (c *applyCmd) confirm(ctx context.Context, std *cli.Stdio, lossy int) error {
	question := fmt.Sprintf("%s, marked with !, can delete data for good, or block or resume a push",
		cli.Count(lossy, "change"))
	if slices.Contains(c.File, apply.Stdin) {
		return errors.New(question + "; pass --yes")
	}
	std.Notef("%s. Type yes to continue:", question)
	return cli.Interruptible(ctx, func() error {
		line, _ := bufio.NewReader(std.In).ReadString('\n') // an end of input is a no
		if strings.TrimSpace(line) != "yes" {
			return errors.New("type yes or pass --yes")
		}
		return nil
	})
}

type dumpCmd struct {
	Flags
	Schema bool `help:"Print the JSON Schema of the files instead, for editors." env:"-"`
}

// run prints the cluster's resources.
func (c *dumpCmd) run(ctx context.Context, cl *client.Client, p *printer) (err error) {
	var text []byte
	var notes []string
	if c.Schema {
		text, err = apply.Schema()
	} else {
		text, notes, err = apply.Dump(ctx, cl, c.JSON)
	}
	if err != nil {
		return err
	}
	for _, note := range notes {
		p.std.Notef("note: %s", note)
	}
	_, err = p.out.Write(text)
	return err
}
