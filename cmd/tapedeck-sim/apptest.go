package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/tapedeck-sim/internal/overlay"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	apptestPackage = "github.com/tapedeck/tapedeck/sim/apptest"
	defaultSeeds   = "1..100"
)

// testCommand runs the apptest tests of Go packages so that each seed replays exactly.
type testCommand struct {
	Packages []string      `arg:"" optional:"" help:"Go packages (default: .). Flags for the tests follow after --."`
	Seeds    string        `xor:"runs" placeholder:"FROM..TO" help:"${test_seeds_help}"`
	Replay   string        `xor:"runs" type:"path" placeholder:"FILE" help:"Run only this fault file."`
	Tests    string        `name:"run" placeholder:"REGEXP" help:"Run only the tests that match, as in go test."`
	Tags     string        `help:"Build tags, as in go test."`
	Repeat   int           `default:"1" help:"Runs per seed; histories must match. A failing seed runs at least twice."`
	First    bool          `help:"Stop each test at its first failure."`
	Tries    int           `default:"200" help:"Maximum number of runs to shrink a failure."`
	Timeout  time.Duration `default:"1m" help:"Real time after which a run counts as hung."`
	Workers  int           `help:"Number of parallel runs (default: number of cores)."`
	Out      string        `type:"path" placeholder:"DIR" help:"${test_out_help}"`
	Reports  reportFlags   `embed:""`
	Bug      string        `type:"path" placeholder:"FILE" help:"In Tapedeck's source tree, build with this planted bug."`
	Arg      []string      `hidden:"" sep:"none" help:"Argument for the test binaries."`

	from, to uint64
	plan     *appreplay.Plan // of Replay
}

// testArguments turns the arguments after -- into --arg flags, because kong would take them for packages.
func testArguments(args []string) []string {
	i := slices.Index(args, "--")
	if i < 0 {
		return args
	}
	converted := slices.Clone(args[:i])
	for _, arg := range args[i+1:] {
		converted = append(converted, "--arg="+arg)
	}
	return converted
}

// testPackage is a package whose tests import apptest.
type testPackage struct{ path, dir string }

// Run implements the command.
func (c *testCommand) Run(out *output) error {
	return c.Reports.withReports(out, func(report *ciReport) error { return c.runUntilSignal(out, report) })
}

func (c *testCommand) runUntilSignal(out *output, report *ciReport) error {
	if err := c.prepare(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	temp, err := os.MkdirTemp("", "tapedeck-test-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(temp) }()
	if err = c.run(ctx, out, report, temp); ctx.Err() != nil {
		out.exit, err = interruptedExit, nil
	}
	return err
}

func (c *testCommand) prepare() (err error) {
	if c.Repeat < 1 || c.Timeout <= 0 || c.Tries < 0 || c.Workers < 0 {
		return errors.New("--repeat and --timeout must be positive, and --tries and --workers must not be negative")
	}
	if _, err := regexp.Compile(c.Tests); err != nil {
		return fmt.Errorf("--run: %w", err)
	}
	if c.Out != "" {
		if err := os.MkdirAll(c.Out, 0o755); err != nil {
			return fmt.Errorf("--out: %w", err)
		}
	}
	switch {
	case c.Replay != "" && c.Tests != "":
		return errors.New("--replay cannot be combined with --run: the file names its test")
	case c.Replay != "":
		plan, err := appreplay.ReadPlan(c.Replay)
		c.plan, c.Tests = &plan, appreplay.Pattern(plan.Test)
		return err
	case c.Seeds == "":
		c.Seeds = defaultSeeds
	}
	c.from, c.to, err = parseSeeds(c.Seeds)
	return err
}

func (c *testCommand) run(ctx context.Context, out *output, report *ciReport, temp string) error {
	planted, err := c.plantedFiles()
	if err != nil {
		return err
	}
	toolchain, err := overlay.New(ctx, temp, planted)
	if err != nil {
		return err
	}
	packages, err := c.findPackages(ctx)
	if err != nil {
		return err
	}
	s := &testSweep{testCommand: c, out: out, report: report, histories: map[uint64]bool{}}
	for _, s.pkg = range packages {
		s.binary = &testBinary{Path: filepath.Join(temp, "test"), Dir: s.pkg.dir, Temp: temp, Args: c.Arg,
			Timeout: c.Timeout}
		stop := commandline.ProgressLabel(out.stderr,
			"building "+s.pkg.path+"; the first build recompiles all its dependencies")
		err := toolchain.BuildTest(ctx, s.pkg.path, s.binary.Path, "-tags="+c.Tags)
		stop()
		if err != nil {
			return err
		}
		out.printf("package   %s, built with %s\n", s.pkg.path, toolchain.Version)
		if err := s.runPackage(ctx); err != nil {
			return err
		}
	}
	if s.runs == 0 && out.exit == sim.Passed && c.plan != nil {
		return fmt.Errorf("%s names the test %s, which has not called apptest.Run", c.Replay, c.plan.Test)
	} else if s.runs == 0 && out.exit == sim.Passed {
		return fmt.Errorf("no test that matches %q has called apptest.Run: check --run and --tags, and whether the "+
			"tests skip themselves", c.Tests)
	}
	s.printSummary()
	return nil
}

// plantedFiles returns the source files as the bug changes them.
func (c *testCommand) plantedFiles() (map[string]string, error) {
	if c.Bug == "" {
		return nil, nil
	}
	text, err := commandline.ReadTextFile(c.Bug)
	if err != nil {
		return nil, err
	}
	b, err := parseBug(c.Bug, text)
	if err != nil {
		return nil, err
	}
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	return b.apply(root)
}

func (c *testCommand) findPackages(ctx context.Context) (found []testPackage, err error) {
	// Only the main package of a test binary depends on everything that the tests import.
	const format = `{{if eq .Name "main"}}{{range .Deps}}{{.}} {{end}}` + "\t{{.ImportPath}}\t{{.Dir}}{{end}}"
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-test", "-tags=" + c.Tags, "-f", format},
		c.Packages...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	printed, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, strings.TrimSpace(stderr.String()))
	}
	for line := range strings.Lines(string(printed)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(fields) == 3 && strings.HasSuffix(fields[1], ".test") && strings.Contains(fields[0], apptestPackage+" ") {
			found = append(found, testPackage{strings.TrimSuffix(fields[1], ".test"), fields[2]})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("no test in the given packages imports %s; see docs/guides/testing.md", apptestPackage)
	}
	return found, nil
}
