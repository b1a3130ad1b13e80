// Command tapedeck is the broker and its command line: serve runs one node, dev
// a whole cluster in one process, demo shows what it does; the other commands
// are a client's.
//
// Every flag may also come from the environment (TAPEDECK_ and its name) or,
// under its name, from the YAML file given with --config; the command line wins,
// then the environment, then the file.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/clientcmd"
	"github.com/tapedeck/tapedeck/cmd/internal/datadir"
	"github.com/tapedeck/tapedeck/cmd/internal/nodecmd"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/node/live/timers"
)

// root is the command line. A command is a struct with flags and a method
// Run(ctx context.Context, std *stdio) error; ctx ends at SIGINT or SIGTERM.
type root struct {
	Config kong.ConfigFlag `help:"YAML file that sets default values for flags." placeholder:"FILE"`

	Serve  nodecmd.ServeCmd  `cmd:"" help:"Run one node of a cluster."`
	Dev    nodecmd.DevCmd    `cmd:"" help:"Run a local development cluster in one process."`
	Verify datadir.VerifyCmd `cmd:"" help:"Check a stopped node's data directory for corruption."`
	Export nodecmd.ExportCmd `cmd:"" help:"Print the messages in a stopped node's data directory, for pub --format jsonl."`
	Demo   nodecmd.DemoCmd   `cmd:"" help:"Demonstrate publish, pull, ack, replay and failover on a temporary cluster."`

	Certs nodecmd.CertsCommands `cmd:"" help:"Create TLS certificates."`

	clientcmd.Commands

	Help       helpCmd               `cmd:"" help:"List all commands, or show the flags of one command."`
	Completion cli.CompletionCommand `cmd:"" help:"Print a shell completion script."`
	Version    versionCmd            `cmd:"" help:"Print the version."`
}

// wakesOften says of a command line that it runs nodes, or a load.
func wakesOften(args []string) bool {
	return slices.ContainsFunc(args, func(a string) bool { return a == "serve" || a == "dev" || a == "bench" })
}

func main() {
	if wakesOften(os.Args[1:]) {
		timers.Relax()
	}
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as nohup has it
		signal.Notify(signals, syscall.SIGHUP)
	}
	signal.Ignore(syscall.SIGPIPE) // a write fails instead, and what must be ended first is
	go heed(signals, sameSignal, stop, func() {
		nodecmd.RemoveTemporary()
		os.Exit(1)
	})
	stdout, stderr := cli.Streams()
	os.Exit(run(ctx, os.Args[1:], &cli.Stdio{In: os.Stdin, Out: stdout, Err: stderr}))
}

// parserOptions are the command line's, but for where it writes and exits.
func parserOptions() []kong.Option {
	return append(cli.Mappers(),
		kong.Name("tapedeck"),
		kong.Description("A replicated publish/subscribe broker with replay."),
		kong.DefaultEnvars("TAPEDECK"),
		kong.Configuration(new(yamlValues).resolver),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		cli.OverviewHelp(helpExample, commandGroups, commandExamples),
		kong.PostBuild(cli.ExpandHelp),
	)
}

// exitNobodyReads is the exit code that a shell shows for SIGPIPE's victims.
const exitNobodyReads = 128 + int(syscall.SIGPIPE)

// nobodyReads says that whoever read this command's output, such as head, is gone:
// nothing to complain about.
func nobodyReads(err error) bool {
	var write *fs.PathError
	return errors.As(err, &write) && write.Path == os.Stdout.Name() && errors.Is(write, syscall.EPIPE)
}

// run parses args, runs the command and returns the exit code: 0 done, 1 failed,
// 2 not understood, or the command's own cli.ExitCode.
func run(ctx context.Context, args []string, std *cli.Stdio) int {
	var r root
	if len(args) == 0 {
		fmt.Fprint(std.Out, firstSteps)
		return 0
	}
	exit := -1
	var config yamlValues
	parser, err := kong.New(&r, append(parserOptions(), kong.Writers(cli.UnwrapStream(std.Out), std.Err),
		kong.Configuration(config.resolver), ignoreOtherCommands(args), kong.Exit(func(code int) { exit = code }))...)
	if err != nil {
		fmt.Fprintln(std.Err, "tapedeck:", err)
		return 2
	}
	if cli.RespondToCompletion(parser, args) {
		return 0
	}
	args = asMeant(args)
	if err := checkSubAbbreviation(args); err != nil {
		fmt.Fprintln(std.Err, "tapedeck:", err)
		return 2
	}
	kctx, err := parser.Parse(args)
	if exit >= 0 { // --help
		return exit
	}
	if err != nil {
		err = misread(err)
	} else {
		err = checkValues(kctx)
	}
	if err == nil {
		err = checkUnreadDefaults(kctx, &config, std)
	}
	if err != nil {
		fmt.Fprintln(std.Err, "tapedeck:", err)
		return 2
	}
	kctx.BindTo(ctx, (*context.Context)(nil))
	if err := kctx.Run(std); err != nil {
		if code, ok := errors.AsType[cli.ExitCode](err); ok {
			return int(code)
		}
		if nobodyReads(err) {
			return exitNobodyReads
		}
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			err = cli.ErrInterrupted
		}
		fmt.Fprintln(std.Err, "tapedeck:", errtext.Escape(err.Error(), "\n\t"))
		return 1
	}
	return 0
}
