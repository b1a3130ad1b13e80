package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

// shrinkCommand makes a failing seed into a scenario that a person can read.
type shrinkCommand struct {
	seedFlags
	Seed  uint64 `help:"Failing seed (default with --bug: the first seed that detects the bug)."`
	Bug   string `help:"Build the simulator with this bug from scenarios/bugs, by number or file name."`
	Out   string `type:"path" help:"Output file (default: stdout, or next to the bug's file with --bug)."`
	HTML  string `type:"path" placeholder:"FILE" help:"Also write the reduced run as an HTML page."`
	Tries int    `default:"400" help:"Maximum number of runs."`
	Most  int    `default:"500" help:"With --bug, maximum number of seeds to search."`
	Steps bool   `help:"Print each reduction that preserves the failure."`
	Title string `hidden:"" help:"First line of the scenario file."`
}

// Run implements the command.
func (c *shrinkCommand) Run(out *output) (err error) {
	switch {
	case c.Bug != "":
		return c.withBug(out)
	case c.Seed == 0:
		return errors.New("pass --seed, or --bug to search for a failing seed")
	}
	o, done := c.prepare(c.Seed)
	defer func() { err = errors.Join(err, done()) }()
	first := sim.Run(o, nil)
	if first.Exit == sim.Passed {
		return fmt.Errorf("seed %d passes on the %s journal: there is nothing to shrink", c.Seed, c.name())
	}
	plan := sim.Plan(o, first.Strikes)
	result := sim.Run(plan, nil)
	if result.Finding() != first.Finding() {
		return fmt.Errorf("cannot shrink seed %d: its result is %q, but replaying its faults gives %q", c.Seed,
			first.Finding(), result.Finding())
	}
	s := &sim.Shrinker{Tries: c.Tries, Finding: first.Finding(), Best: plan, Result: result}
	if c.Steps {
		s.Note = func(line string) { fmt.Fprintf(out, "held      %s\n", line) }
	}
	before := sim.SizeOf(plan, &result)
	s.Shrink()
	fmt.Fprintf(out, "finding   seed %d %s\n", c.Seed, s.Finding)
	fmt.Fprintf(out, "before    %s\n", before)
	fmt.Fprintf(out, "after     %s\n", sim.SizeOf(s.Best, &s.Result))
	fmt.Fprintf(out, "runs      %d\n", c.Tries-s.Tries)
	if err := c.page(out, s.Best); err != nil {
		return err
	}
	text := c.text(s, before)
	if c.Out == "" {
		fmt.Fprintf(out, "\n%s", text)
		return nil
	}
	fmt.Fprintf(out, "written   %s\n", c.Out)
	return os.WriteFile(c.Out, []byte(text), 0o644)
}

// page shows a run as a page, if that was asked for.
func (c *shrinkCommand) page(out *output, o sim.Options) error {
	flags := viewFlags{HTML: c.HTML}
	see, err := flags.view(out)
	if err != nil || c.HTML == "" {
		return err
	}
	r := sim.Watch(o, see)
	return flags.show(out, viewer.Run{Title: fmt.Sprintf("Tapedeck, seed %d, reduced", c.Seed), Options: o.String(),
		Film: see.Film, Exit: r.Exit, Why: r.Why, Broken: r.Broken, Report: r.Report, History: r.History})
}

// text is the scenario file.
func (c *shrinkCommand) text(s *sim.Shrinker, before sim.Size) string {
	var b strings.Builder
	title := c.Title
	if title == "" {
		title = fmt.Sprintf("Seed %d, reduced.", c.Seed)
	}
	fmt.Fprintf(&b, "# %s\n# Claim: these commands reproduce the failure.\n", title)
	fmt.Fprintf(&b, "# found:  %s\n", s.Result.Why)
	fmt.Fprintf(&b, "# before: %s\n# after:  %s\n", before, sim.SizeOf(s.Best, &s.Result))
	if c.isReal() {
		fmt.Fprintf(&b, "# Replay with --journal %s.\n", c.Journal)
	}
	for _, line := range s.Best.Scenario() {
		b.WriteString(line + "\n")
	}
	fmt.Fprintf(&b, "verdict\n----\n%s\n", s.Finding)
	return b.String()
}

// withBug builds the simulator with the bug in, and has that shrink.
func (c *shrinkCommand) withBug(out *output) error {
	return inTree(func(root, temp string) error { return c.shrinkBug(out, root, temp) })
}

func (c *shrinkCommand) shrinkBug(out *output, root, temp string) error {
	b, err := findBug(root, c.Bug)
	if err != nil {
		return err
	}
	binary, err := b.build(root, temp)
	if err != nil {
		return err
	}
	if c.Seed == 0 {
		printed, _ := exec.Command(binary, "sweep", "--first", "--journal="+c.name(), fmt.Sprint("--mixed=", c.Mixed),
			"--suite="+string(c.suite()), fmt.Sprintf("--seeds=1..%d", c.Most)).Output()
		seed, _ := firstVerdict(string(printed))
		if c.Seed = uint64(seed); seed == 0 {
			return fmt.Errorf("bug %d is not caught by seeds 1..%d of --suite %s", b.number, c.Most, c.suite())
		}
	}
	if c.Out == "" {
		c.Out = strings.TrimSuffix(b.path, ".txt") + ".shrunk.txt"
	}
	args := []string{"shrink", fmt.Sprintf("--seed=%d", c.Seed), "--out", c.Out, fmt.Sprintf("--tries=%d", c.Tries),
		"--title", fmt.Sprintf("Bug %d, %s (%s), reduced; without the bug the verdict is passed.", b.number, b.name,
			b.seen)}
	args = append(args, "--journal="+c.name(), fmt.Sprint("--mixed=", c.Mixed), "--suite="+string(c.suite()))
	if c.Steps {
		args = append(args, "--steps")
	}
	if c.HTML != "" {
		args = append(args, "--html", c.HTML)
	}
	cmd := exec.Command(binary, args...)
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	return cmd.Run()
}

// findBug finds a bug by number, or by the name of its file.
func findBug(root, name string) (bug, error) {
	bugs, err := readBugs(root, nil)
	if err != nil {
		return bug{}, err
	}
	at := slices.IndexFunc(bugs, func(b bug) bool {
		file := strings.TrimSuffix(filepath.Base(b.path), ".txt")
		_, rest, _ := strings.Cut(file, "_")
		return name == fmt.Sprint(b.number) || name == file || name == rest
	})
	if at < 0 {
		return bug{}, fmt.Errorf("there is no bug %q in scenarios/bugs", name)
	}
	if bugs[at].cannot != "" {
		return bug{}, fmt.Errorf("bug %q cannot exist here: %s", name, bugs[at].cannot)
	}
	return bugs[at], nil
}
