package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

// scenarioCommand replays files.
type scenarioCommand struct {
	Files   []string `arg:"" type:"existingfile" help:"Scenario files."`
	Rewrite bool     `help:"Replace the expected output in the files with the actual output."`
	viewFlags
	engineFlag
}

// Run implements the command. A file whose output differs counts as broken
// safety, unless its own check says otherwise.
func (c *scenarioCommand) Run(out *output) error {
	if c.HTML != "" && len(c.Files) > 1 {
		return errors.New("--html requires exactly one scenario file")
	}
	if c.Rewrite && slices.Contains(c.Files, "-") {
		return errors.New("--rewrite cannot update standard input")
	}
	var started atomic.Int64
	defer commandline.ShowProgress(out.stderr,
		func() string { return fmt.Sprintf("file %d of %d", started.Load(), len(c.Files)) })()
	for _, file := range c.Files {
		started.Add(1)
		text, err := commandline.ReadTextFile(file)
		if err != nil {
			return err
		}
		see, err := c.view(out)
		if err != nil {
			return err
		}
		var o sim.Options
		done := c.engage(&o)
		r, err := sim.WatchScenarioOn(o.Journal, text, see)
		if err = errors.Join(err, done()); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		if err := c.show(out, viewer.Run{Title: "Tapedeck, " + filepath.Base(file), Options: text, Film: see.Film,
			Exit: r.Exit, Why: r.Why, Broken: r.Broken, Report: r.Report, History: r.History}); err != nil {
			return err
		}
		switch {
		case c.Rewrite:
			if r.Rewritten != text {
				if err := os.WriteFile(file, []byte(r.Rewritten), 0o644); err != nil {
					return err
				}
				fmt.Fprintf(out, "rewritten %s\n", file)
			}
		case len(r.Differences) > 0:
			for _, d := range r.Differences {
				fmt.Fprintf(out, "%s: %s\n", file, d)
			}
			out.worsen(max(r.Exit, sim.SafetyBroken))
		default:
			fmt.Fprintf(out, "ok        %s %016x\n", file, r.Hash)
			out.worsen(r.Exit)
		}
	}
	return nil
}
