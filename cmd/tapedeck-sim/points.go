package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/sim"
)

// pointsCommand repeats one run with a fault at each of its operations.
type pointsCommand struct {
	Seed     uint64        `xor:"what" required:"" help:"Seed to repeat."`
	Scenario string        `xor:"what" required:"" type:"path" placeholder:"FILE" help:"Scenario file to repeat."`
	Kind     string        `help:"Use only the kinds of operations that contain this text, such as disk/ or MsgSnap."`
	PerKind  uint64        `help:"Use only the first N operations of each kind (default: all)." placeholder:"N"`
	CPU      time.Duration `help:"Start no further run after this much CPU time (default: no limit)."`
	List     bool          `help:"Only print the kinds of operations and their counts."`
	Corpus   string        `type:"path" help:"Directory in which to write each failing run as a scenario file."`
}

// Run implements the command.
func (c *pointsCommand) Run(out *output) error {
	if c.CPU < 0 {
		return errors.New("--cpu must not be negative")
	}
	text, points, err := c.record()
	if err != nil {
		return err
	}
	if c.List {
		var list []byte
		for _, kind := range slices.Sorted(maps.Keys(points)) {
			list = fmt.Appendf(list, "%8d  %s\n", points[kind], kind)
		}
		_, err := out.Write(list)
		return err
	}
	all, failed, skipped := sim.PointFaults(points), 0, 0
	var tried atomic.Int64
	defer commandline.ShowProgress(out.stderr,
		func() string { return fmt.Sprintf("%d of %d runs", tried.Load(), len(all)) })()
	for i := 0; i < len(all) && (i == 0 || c.CPU == 0 || cpuTime() < c.CPU); i++ {
		tried.Add(1)
		faulty := withCommand(text, all[i].String())
		r, err := sim.RunScenario(faulty, nil)
		if err != nil { // a later command needs a node that is down
			skipped++
		} else if r.Exit != sim.Passed {
			failed++
			out.worsen(r.Exit)
			_, err := fmt.Fprintf(out, "failed    %s\n          %s: %s\n", &all[i], sim.ExitName(r.Exit), r.Why)
			if err := errors.Join(err, c.keep(i, faulty)); err != nil {
				return err
			}
		}
	}
	if skipped == int(tried.Load()) {
		out.worsen(sim.Undecided)
	}
	_, err = fmt.Fprintf(out,
		"points    %d of %d faults tried at %d kinds of operations, %d failed, %d could not finish: %s\n",
		tried.Load(), len(all), len(points), failed, skipped, sim.ExitName(out.exit))
	return err
}

// record returns the run as a scenario, and the selected operations that it performs.
func (c *pointsCommand) record() (text string, points map[string]uint64, err error) {
	if c.Scenario == "" {
		o := sim.FromSeed(c.Seed)
		plan := sim.Plan(o, sim.Run(o, nil).Strikes)
		text = strings.Join(plan.Scenario(), "\n") + "\nverdict\n----\npassed\n"
	} else if text, err = commandline.ReadTextFile(c.Scenario); err != nil {
		return "", nil, err
	}
	r, err := sim.RunScenario(text, nil)
	if err != nil {
		return "", nil, err
	} else if r.Exit != sim.Passed {
		return "", nil, fmt.Errorf("the run fails without a further fault: %s", r.Why)
	}
	points = map[string]uint64{}
	for kind, count := range r.FaultPoints {
		if c.PerKind > 0 {
			count = min(count, c.PerKind)
		}
		if strings.Contains(kind, c.Kind) {
			points[kind] = count
		}
	}
	if len(points) == 0 {
		return "", nil, fmt.Errorf("the run has no operation whose kind contains %q; --list shows the kinds", c.Kind)
	}
	return text, points, nil
}

// withCommand inserts a command where the scenario's last cluster begins.
func withCommand(text, command string) string {
	lines, at := strings.Split(text, "\n"), 0
	for i, line := range lines {
		words := strings.Fields(line)
		if len(words) > 0 && slices.Contains([]string{"cluster", "swarm", "destroy"}, words[0]) {
			at = i + 1
		}
	}
	return strings.Join(slices.Insert(lines, at, command), "\n")
}

func (c *pointsCommand) keep(number int, text string) error {
	if c.Corpus == "" {
		return nil
	}
	if err := os.MkdirAll(c.Corpus, 0o750); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(c.Corpus, fmt.Sprintf("point-%d.txt", number+1)), []byte(text), 0o600)
}
