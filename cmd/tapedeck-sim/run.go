package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

// runCommand runs one seed, or one tape.
type runCommand struct {
	seedFlags
	Seed uint64 `xor:"what" required:"" help:"Seed to run."`
	Tape string `xor:"what" required:"" type:"path" help:"${run_tape_help}"`
	viewFlags
	Quiet   bool   `help:"Omit the options and probe counts."`
	History string `type:"path" help:"Write the client operations and their results to this file as JSON Lines."`
	Picture string `type:"path" help:"If the history is not linearizable, write an HTML visualization to this file."`
}

// Validate is called by the parser.
func (c *runCommand) Validate() error {
	showsFaultRun := c.HTML != "" || c.Events != "" || c.History != "" || c.Picture != ""
	if showsFaultRun && !c.hasFaultRun() {
		return fmt.Errorf("--html, --events, --history and --picture show the fault run, which --suite %s lacks; "+
			"use --trace", c.Suite)
	}
	return c.seedFlags.Validate()
}

// Run implements the command.
func (c *runCommand) Run(out *output) error {
	o, err := c.options()
	if err != nil {
		return err
	}
	see, err := c.view(out)
	if err != nil {
		return err
	}
	done := c.engage(&o)
	if !c.Quiet {
		fmt.Fprint(out, o)
	}
	began := time.Now()
	r := runTo(o, done, see)
	took := time.Since(began)
	if !c.Quiet {
		printProbes(out, r.Probes)
	}
	printVerdict(out, o.Seed, r)
	printOperations(out, r)
	fmt.Fprintf(out, "cost      %d events, %d calls, %d messages, %.1f virtual seconds in %v\n", r.Events, r.Operations,
		r.Acked, r.Virtual.Seconds(), took.Round(time.Millisecond))
	fmt.Fprintf(out, "trace     %016x\n", r.Hash)
	fmt.Fprintf(out, "version   %s\n", version())
	out.worsen(r.Exit)
	err = c.show(out, viewer.Run{Title: fmt.Sprintf("Tapedeck, seed %d", o.Seed), Options: o.String(), Film: see.Film,
		Exit: r.Exit, Why: r.Why, Broken: r.Broken, Report: r.Report, History: r.History})
	if err != nil {
		return err
	}
	if c.History != "" {
		if err := writeHistory(c.History, r); err != nil {
			return err
		}
	}
	if v := r.Linear.Verdict(); c.Picture != "" && v.Result == checker.Failed {
		return writePicture(c.Picture, r)
	}
	return nil
}

// options are what the seed or the tape expands to.
func (c *runCommand) options() (sim.Options, error) {
	if c.Tape == "" {
		return c.draw(c.Seed), nil
	}
	if c.Mixed || c.suite() != faultSuite {
		return sim.Options{}, errors.New("--mixed and --suite apply to --seed, not to --tape")
	}
	text, err := commandline.ReadTextFile(c.Tape)
	if err != nil {
		return sim.Options{}, err
	}
	t, err := sim.ParseTape(text)
	if err != nil {
		return sim.Options{}, fmt.Errorf("%s: %w", c.Tape, err)
	}
	return sim.FromTape(t), nil
}

// writeHistory keeps the calls and the final state; line n is the verdicts' call n-1.
func writeHistory(path string, r sim.Result) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := checker.Write(f, r.History, r.Final); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

func printProbes(out *output, probes map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(probes)) {
		if probes[name] > 0 {
			fmt.Fprintf(out, "probe     %6d %s\n", probes[name], name)
		}
	}
}

func printVerdict(out *output, seed uint64, r sim.Result) {
	fmt.Fprintf(out, "verdict   seed %d %s", seed, sim.ExitName(r.Exit))
	if r.Why != "" {
		fmt.Fprintf(out, ": %s", r.Why)
	}
	fmt.Fprintln(out)
	if len(r.Report.Verdicts) > 0 {
		fmt.Fprintf(out, "          %s\n", r.Report)
	}
	if r.Stack != "" {
		fmt.Fprintln(out, r.Stack)
	}
}

// printOperations shows the calls that the first failed verdict rests on.
func printOperations(out *output, r sim.Result) {
	for _, f := range r.Report.Failures() {
		for _, i := range f.Ops {
			printOperation(out, r.History, i)
		}
	}
}

// printOperation shows call i, as a history file has it on line i+1.
func printOperation(out *output, h *checker.History, i int) {
	if b, err := json.Marshal(&h.Ops[i]); err == nil {
		fmt.Fprintf(out, "call      %d %s\n", i, errtext.Escape(string(b), ""))
	}
}

// writePicture draws the first window that no order explains, and the faults.
func writePicture(path string, r sim.Result) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(r.Linear.Visualize(f, r.Faults), f.Close())
}
