package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/sim"
)

// bugsCommand plants each bug and sweeps until it is caught.
type bugsCommand struct {
	Only    []int  `help:"Numbers of the bugs to inject (default: all)."`
	Most    int    `default:"500" help:"Maximum number of seeds per sweep."`
	Starts  int    `default:"1" help:"Sweeps per bug, each from a different first seed; the median is reported."`
	Workers int    `help:"Number of bugs tested in parallel (default: number of cores)."`
	Write   string `type:"path" help:"Write the report to this file. With --only or --replay, update part of it."`
	Replay  bool   `help:"Replay each bug's scenarios instead of running seeds."`
}

// bug is one file of scenarios/bugs: a change of the product's text, made at
// build time only.
type bug struct {
	path   string
	number int
	name   string
	seen   string    // where in the real world
	suite  sim.Suite // whose seeds find it
	shown  []string  // scenario files that turn red with it
	edits  []edit
	cannot string // why this design cannot have it; then there is nothing else but number, name and where seen
	binary string // set by buildShared
}

// edit replaces exactly one occurrence of a text in a file.
type edit struct{ file, text, by string }

// parseBug reads a bug file:
//
//	# comment
//	number: 2
//	name: ack before fsync
//	seen in: NATS 7564
//	suite: model (optional; the default is faults)
//	shown by: ack_waits_for_the_sync.txt
//	file: core/replica/replica.go
//	---- text
//	what stands there
//	---- by
//	what shall stand there
//	----
//
// or, in place of all from shown by on, a line (or more) of the form
//
//	cannot exist because: why not
func parseBug(path, content string) (b bug, err error) {
	b.path, b.suite = path, faultSuite
	section, file := "", ""
	var text, by strings.Builder
	for i, line := range strings.Split(strings.TrimRight(content, "\n"), "\n") {
		key, value, isField := strings.Cut(line, ": ")
		switch {
		case line == "---- text" && section == "" && file != "":
			section = "text"
		case line == "---- by" && section == "text":
			section = "by"
		case line == "----" && section == "by":
			b.edits = append(b.edits, edit{file, text.String(), by.String()})
			text.Reset()
			by.Reset()
			section = ""
		case section == "text":
			text.WriteString(line + "\n")
		case section == "by":
			by.WriteString(line + "\n")
		case line == "" || strings.HasPrefix(line, "#"):
		case isField && key == "number":
			if b.number, err = strconv.Atoi(value); err != nil {
				return b, fmt.Errorf("%s:%d: %w", path, i+1, err)
			}
		case isField && key == "name":
			b.name = value
		case isField && key == "seen in":
			b.seen = value
		case isField && key == "suite" && slices.Contains(singleSuites, sim.Suite(value)):
			b.suite = sim.Suite(value)
		case isField && key == "shown by":
			b.shown = strings.Split(value, ", ")
		case isField && key == "cannot exist because":
			b.cannot = strings.TrimSpace(b.cannot + " " + value)
		case isField && key == "file":
			file = value
		default:
			return b, fmt.Errorf("%s:%d: unexpected line %q", path, i+1, line)
		}
	}
	planted := len(b.edits) > 0
	nothing := len(b.edits) == 0 && len(b.shown) == 0
	if section != "" || b.number == 0 || b.name == "" || b.seen == "" || planted == (b.cannot != "") ||
		!planted && !nothing {
		return b, fmt.Errorf("%s: a bug file requires the fields 'number', 'name' and 'seen in', and either 'cannot exist "+
			"because' or 'file', 'text' and 'by'",
			path)
	}
	return b, nil
}

// moduleRoot is the folder of go.mod.
func moduleRoot() (string, error) {
	b, err := exec.Command("go", "env", "GOMOD").Output()
	path := strings.TrimSpace(string(b))
	if err != nil || path == "" || path == os.DevNull {
		return "", errors.New("run this command inside the Tapedeck source tree: bugs are injected at build time")
	}
	return filepath.Dir(path), nil
}

// Run implements the command.
func (c *bugsCommand) Run(out *output) error {
	if c.Write != "" && len(c.Only) > 0 && c.Replay {
		return errors.New("--replay --write updates all scenarios and cannot be combined with --only")
	}
	return inTree(func(root, temp string) error { return c.run(out, root, temp) })
}

// inTree runs do with the source tree's root and a temporary folder to build in.
func inTree(do func(root, temp string) error) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp("", "tapedeck-bugs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	return do(root, temp)
}

func (c *bugsCommand) run(out *output, root, temp string) error {
	bugs, err := readBugs(root, c.Only)
	if err != nil {
		return err
	}
	if err := buildShared(root, temp, bugs); err != nil {
		return err
	}
	if c.Replay {
		return c.replay(out, root, temp, bugs)
	}
	var plantings []*planting
	var rows []string
	var failed error
	fmt.Fprint(out, boardHead)
	c.plantAll(out, root, temp, bugs, func(p *planting) {
		failed = errors.Join(failed, p.err)
		if p.err != nil {
			return
		}
		row, good := p.row(c.Most)
		fmt.Fprintln(out, row)
		plantings, rows = append(plantings, p), append(rows, row)
		if !good {
			out.worsen(sim.SafetyBroken)
		}
		p.printReplays(out, false)
	})
	if failed != nil {
		return failed
	}
	control := c.control(out, plantings)
	fmt.Fprintln(out, summary(rows))
	fmt.Fprint(out, reduced(plantings))
	fmt.Fprintln(out, control)
	if c.Write == "" {
		return nil
	}
	page := c.boardPage(plantings, rows, control)
	return updateReport(c.Write, len(c.Only) > 0, func(old string) (string, error) {
		if len(c.Only) > 0 { // the others' rows stay what they are
			return joined(old, page)
		}
		return page, nil
	})
}

// replay plants each bug and replays its scenarios alone.
func (c *bugsCommand) replay(out *output, root, temp string, bugs []bug) error {
	var plantings []*planting
	var failed error
	c.plantAll(out, root, temp, bugs, func(p *planting) {
		failed = errors.Join(failed, p.err)
		p.printReplays(out, true)
		plantings = append(plantings, p)
	})
	if failed != nil || c.Write == "" {
		return failed
	}
	return updateReport(c.Write, true, func(old string) (string, error) { return renewed(old, plantings), nil })
}

// control runs the seeds that caught the bugs on the product as it is.
func (c *bugsCommand) control(out *output, plantings []*planting) string {
	type run struct {
		suite sim.Suite
		seed  uint64
	}
	isDone, failed := map[run]bool{}, 0
	for _, p := range plantings {
		for start, n := range p.seeds {
			r := run{p.bug.suite, uint64(first(start) + n - 1)}
			if n == 0 || isDone[r] {
				continue
			}
			isDone[r] = true
			sweep := sweepCommand{seedFlags: seedFlags{Suite: r.suite}, Workers: 1}
			for _, result := range sweep.sweep(out, r.seed, r.seed).failed {
				out.worsen(result.Exit)
				failed++
			}
		}
	}
	return fmt.Sprintf("control   nothing planted: %d seeds, %d failed", len(isDone), failed)
}

// readBugs reads all bug files, by number; all must apply.
func readBugs(root string, only []int) (bugs []bug, err error) {
	files, err := filepath.Glob(filepath.Join(root, "scenarios", "bugs", "*.txt"))
	if err != nil {
		return nil, err
	}
	numbers := map[int]string{} // each names one program that is built
	for _, path := range files {
		content, err := commandline.ReadTextFile(path)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(path, ".shrunk.txt") {
			continue
		}
		b, err := parseBug(path, content)
		if err != nil {
			return nil, err
		}
		if other := numbers[b.number]; other != "" {
			return nil, fmt.Errorf("%s has the same bug number as %s", path, other)
		}
		numbers[b.number] = path
		if _, err := b.apply(root); err != nil {
			return nil, err
		}
		for _, file := range b.shown {
			if _, err := os.Stat(b.scenario(file)); err != nil {
				return nil, fmt.Errorf("%s: shown by: %w", path, err)
			}
		}
		if len(only) == 0 || slices.Contains(only, b.number) {
			bugs = append(bugs, b)
		}
	}
	slices.SortStableFunc(bugs, func(a, b bug) int { return a.number - b.number })
	if len(bugs) == 0 {
		return nil, errors.New("no such bug in scenarios/bugs")
	}
	return bugs, nil
}

// scenario is the path of a scenario file that shows the bug.
func (b *bug) scenario(file string) string {
	return filepath.Join(filepath.Dir(filepath.Dir(b.path)), file)
}

// apply returns the changed files' contents, by path.
func (b *bug) apply(root string) (map[string]string, error) {
	changed := map[string]string{}
	for _, e := range b.edits {
		path := filepath.Join(root, filepath.FromSlash(e.file))
		text, there := changed[path]
		if !there {
			raw, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", b.path, err)
			}
			text = string(raw)
		}
		if n := strings.Count(text, e.text); n != 1 {
			return nil, fmt.Errorf("%s: the text to replace occurs %d times in %s, expected once; update the bug file",
				b.path, n,
				e.file)
		}
		changed[path] = strings.Replace(text, e.text, e.by, 1)
	}
	return changed, nil
}

// firstVerdict finds the lowest failed seed in a sweep's output, and why.
func firstVerdict(printed string) (seed int, why string) {
	for line := range strings.Lines(printed) {
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "verdict   seed ")
		if !ok {
			continue
		}
		number, text, _ := strings.Cut(rest, " ")
		n, err := strconv.Atoi(number)
		if err == nil && (seed == 0 || n < seed) {
			_, cause, _ := strings.Cut(text, ": ")
			seed, why = n, cause
		}
	}
	return seed, why
}

// overlay writes what lays the bug over the source tree, which stays as it is, for
// the go command.
func (b *bug) overlay(root, temp string) (config string, err error) {
	changed, err := b.apply(root)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, text := range changed {
		to := filepath.Join(temp, fmt.Sprintf("bug%d-%d.go", b.number, len(replace)))
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[path] = to
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	config = filepath.Join(temp, fmt.Sprintf("overlay%d.json", b.number))
	return config, os.WriteFile(config, list, 0o644)
}

// build compiles the simulator with the bug.
func (b *bug) build(root, temp string) (string, error) {
	if b.binary != "" {
		return b.binary, nil
	}
	config, err := b.overlay(root, temp)
	if err != nil {
		return "", err
	}
	binary := filepath.Join(temp, b.executable())
	return binary, b.compile(root, config, "-ldflags=-s -w", "-o", binary, "./cmd/tapedeck-sim")
}

func (b *bug) compile(root, config string, args ...string) error {
	cmd := exec.Command("go", append([]string{"build", "-buildvcs=false", "-overlay", config}, args...)...)
	cmd.Dir = root
	if printed, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: building with the bug: %w\n%s", b.path, err, printed)
	}
	return nil
}
