// Command tapedeck-sim runs the broker's core in the simulator: one seed, a
// sweep of seeds, scenario files, and the board of planted bugs. It judges
// histories of other systems, too.
//
// Exit codes: 0 passed, 10 safety broken, 11 liveness broken, 12 crashed,
// 13 undecided, 64 usage; of several runs the worst, in the order 12, 10, 11, 13.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/release"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	usageExit       = 64
	interruptedExit = 130
)

// cli is the command line.
type cli struct {
	Run      runCommand      `cmd:"" help:"Run one seed and print the result."`
	Sweep    sweepCommand    `cmd:"" help:"Run a range of seeds."`
	Test     testCommand     `cmd:"" help:"Run your application's apptest tests with exact replay, and shrink failures."`
	Exec     execCommand     `cmd:"" help:"Run a test command in any language against three nodes under faults."`
	Scenario scenarioCommand `cmd:"" help:"Replay scenario files."`
	Points   pointsCommand   `cmd:"" help:"Repeat a seed or scenario with a fault at each of its operations."`
	Bugs     bugsCommand     `cmd:"" help:"Inject each known bug and report how many seeds it takes to detect."`
	Blind    blindCommand    `cmd:"" help:"Measure how many bugs of a blind sample are detected per CPU time."`
	Shrink   shrinkCommand   `cmd:"" help:"Reduce a failing seed to a short scenario file."`
	Bench    benchCommand    `cmd:"" help:"Measure the simulator's CPU cost."`
	Check    checkCommand    `cmd:"" help:"Check a history of client operations from any system."`
	Draw     drawCommand     `cmd:"" help:"Generate a valid history as sample input for check."`

	Completion commandline.CompletionCommand `cmd:"" help:"Print a shell completion script."`
	Version    versionCommand                `cmd:"" help:"Print the version."`
}

func newParser(c *cli) *kong.Kong {
	return kong.Must(c, append(commandline.Mappers(), kong.Name("tapedeck-sim"), kong.UsageOnError(), helpTexts,
		commandline.OverviewHelp(helpExample, commandGroups, commandExamples),
		kong.Description("Runs a Tapedeck cluster in virtual time, injects seeded faults and checks the result."))...)
}

type versionCommand struct{}

// Run implements the command.
func (versionCommand) Run(out *output) error {
	info, _ := debug.ReadBuildInfo()
	_, err := fmt.Fprintln(out, release.Describe("tapedeck-sim", info))
	return err
}

// output is where a command writes, and its exit code when it is done.
type output struct {
	io.Writer
	stderr  io.Writer // for warnings and progress
	exit    int
	verdict string // the name of exit, if that is not the simulator's
}

// worsen keeps the worst exit class.
func (o *output) worsen(exit int) {
	if rank(exit) > rank(o.exit) {
		o.exit = exit
		o.verdict = ""
	}
}

func rank(exit int) int {
	switch exit {
	case sim.Passed:
		return 0
	case sim.Undecided:
		return 1
	case sim.LivenessBroken:
		return 2
	case sim.SafetyBroken:
		return 3
	}
	return 4
}

func main() {
	// A run lives for a fraction of a second on little memory: collect seldom.
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(800)
	}
	parser := newParser(new(cli))
	if commandline.RespondToCompletion(parser, os.Args[1:]) {
		return
	}
	ctx, err := parser.Parse(asMeant(os.Args[1:]))
	if err != nil {
		fmt.Fprintln(os.Stderr, "tapedeck-sim:", explainParseError(err, os.Args[1:]))
		os.Exit(usageExit)
	}
	out := &output{}
	out.Writer, out.stderr = commandline.Streams()
	stop := commandline.ProgressLabel(out.stderr, "tapedeck-sim "+ctx.Selected().Name)
	err = ctx.Run(out)
	stop()
	removeScratch()
	if err != nil {
		fmt.Fprintln(os.Stderr, "tapedeck-sim:", err)
		os.Exit(usageExit)
	}
	os.Exit(out.exit)
}

// explainParseError names the missing -- if an unknown flag follows a test command or package.
func explainParseError(err error, args []string) error {
	parse, ok := errors.AsType[*kong.ParseError](err)
	unknown, _, _ := strings.Cut(err.Error(), ", did you mean")
	if !ok || parse.Context == nil || slices.Contains(args, "--") || !strings.HasPrefix(unknown, "unknown flag") {
		return err
	}
	hasArgument := slices.ContainsFunc(parse.Context.Path, func(p *kong.Path) bool { return p.Positional != nil })
	switch {
	case hasArgument && args[0] == "exec":
		return fmt.Errorf("%s: put -- before the test command, as in tapedeck-sim exec --seeds 1 -- pytest -q", unknown)
	case hasArgument && args[0] == "test":
		return fmt.Errorf("%w (if it is a flag of your tests, put -- before it)", err)
	}
	return err
}

// asMeant takes help COMMAND for COMMAND --help, and no arguments for --help.
func asMeant(args []string) []string {
	if len(args) == 0 {
		return []string{"--help"}
	}
	if args[0] == "help" {
		return append(slices.Clone(args[1:]), "--help")
	}
	if args[0] == "test" {
		return testArguments(args)
	}
	if len(args) == 1 && args[0] == "--version" {
		return []string{"version"}
	}
	return args
}

// version names the commit and the Go version of this binary. Without VCS information the commit is
// unknown: the working directory can be another project, or a later checkout of this one.
func version() string {
	commit := "unknown"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && len(s.Value) >= 12 {
				commit = s.Value[:12]
			}
		}
	}
	return fmt.Sprintf("commit %s %s", commit, runtime.Version())
}
