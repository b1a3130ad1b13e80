package main

import (
	"context"
	"fmt"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/release"
)

// firstSteps is what a command line without a command prints.
const firstSteps = `Tapedeck is a replicated publish/subscribe broker with replay.

Run a demonstration on a temporary cluster:
  tapedeck demo

Start a local cluster and use it:
  tapedeck dev                                   keep this running in another terminal
  tapedeck topic create orders
  echo 'ada:1 lamp' | tapedeck pub orders --key-separator :
  tapedeck sub orders/mail --create              print the message
  tapedeck sub orders/mail --seek earliest       replay it

List all commands:      tapedeck help
Show a command's flags: tapedeck help pub
`

// helpCmd is never run: run takes help COMMAND for COMMAND --help.
type helpCmd struct {
	Command []string `arg:"" optional:"" help:"Command to describe."`
}

// asMeant rewrites what people try: help COMMAND, and --version.
func asMeant(args []string) []string {
	switch {
	case len(args) > 0 && args[0] == "help":
		return append(slices.Clone(args[1:]), "--help")
	case len(args) == 1 && args[0] == "--version":
		return []string{"version"}
	}
	return negativeValues(flagsLast(args))
}

// negativeValues keeps the parser from reading a value such as -1h as a short flag.
func negativeValues(args []string) (out []string) {
	for i, arg := range args {
		_, isTime := cli.ParseTime(arg, time.Now())
		switch last := len(out) - 1; {
		case arg == "--":
			return append(out, args[i:]...)
		case i == 0 || !cli.Negative.MatchString(arg):
		case strings.HasPrefix(out[last], "--") && !strings.Contains(out[last], "=") && out[last] != "--json":
			out, arg = out[:last], out[last]+"="+arg
		case isTime && slices.Contains(out, "subscription") && slices.Contains(out, "seek"):
			arg = "now" + arg
		}
		out = append(out, arg)
	}
	return out
}

// flagsLast moves a client's flags from before the command to behind it, where
// they are understood.
func flagsLast(args []string) []string {
	n := 0
	for n < len(args) {
		name, _, whole := strings.Cut(args[n], "=")
		if name != "--json" && name != "--server" && name != "--timeout" {
			break
		}
		if n++; !whole && name != "--json" {
			n++ // its value
		}
	}
	if n == 0 || n >= len(args) {
		return args
	}
	flags, rest := args[:n], args[n:]
	end := len(rest)
	if i := slices.Index(rest, "--"); i >= 0 {
		end = i // what follows are names
	}
	return slices.Concat(rest[:end], flags, rest[end:])
}

// The parser's errors that need more words.
var (
	wrongNumber    = regexp.MustCompile(`^--([a-z-]+): expected .*u?int.* but got "(-\d+)"`)
	unknownFlag    = regexp.MustCompile(`^unknown flag (-\S*)`)
	shortFlagGuess = regexp.MustCompile(`^(unknown flag -[^-]), did you mean`)
	tooMuch        = regexp.MustCompile(`^unexpected argument (\S+)$`)
)

// misread says what a command line that was not understood should have been.
func misread(err error) error {
	if x := shortFlagGuess.FindStringSubmatch(err.Error()); x != nil {
		err = cli.RewordedError{Text: x[1], Cause: err} // to the parser, every letter resembles every other
	}
	if name := equivalent(err); name != "" {
		return fmt.Errorf("%w, did you mean %q?", err, name)
	}
	if explained := rightForm(err); explained != nil {
		return explained
	}
	if strings.HasPrefix(err.Error(), "unexpected argument ") && selectedCommand(err) == "pub" {
		return fmt.Errorf("%w; pub reads messages from standard input or from --file FILE", err)
	}
	if x := wrongNumber.FindStringSubmatch(err.Error()); x != nil {
		return fmt.Errorf("--%s: %s is below the minimum of %s", x[1], x[2], leastOf(flagsAt(err), x[1]))
	}
	if x := tooMuch.FindStringSubmatch(err.Error()); x != nil && hasFlag(err, "data") {
		return fmt.Errorf("%w; pass the directory as --data %s", err, x[1])
	}
	if x := unknownFlag.FindStringSubmatch(err.Error()); x != nil {
		name := strings.TrimSuffix(x[1], ",")
		if strings.HasPrefix(name, "--") { // a slip; names with two are rare
			return nearFlag(err, name)
		}
		return fmt.Errorf("%w; see --help, or put a name that starts with - last, after --: -- %s", err, name)
	}
	return err
}

// flagsAt are the flags of the command whose line was not understood.
func flagsAt(err error) []*kong.Flag {
	if ctx := parsedSoFar(err); ctx != nil {
		return ctx.Flags()
	}
	return nil
}

// hasFlag says whether the command that was not understood has a flag.
func hasFlag(err error, name string) bool {
	return flagNamed(err, name) != nil
}

// leastOf is the least value that a flag takes.
func leastOf(flags []*kong.Flag, name string) string {
	for _, f := range flags {
		if least := f.Tag.Get("least"); f.Name == name && least != "" {
			return least
		}
	}
	return "0"
}

// nearFlag adds to the error of an unknown flag the one that may be meant.
func nearFlag(err error, name string) error {
	var names []string
	for _, f := range flagsAt(err) {
		names = append(names, "--"+f.Name)
	}
	if near := model.Closest(name, names); near != "" && !strings.Contains(err.Error(), "did you mean") {
		return fmt.Errorf("%w, did you mean %q?", err, near)
	}
	return err
}

type versionCmd struct{}

// Run prints what was built.
func (versionCmd) Run(_ context.Context, std *cli.Stdio) error {
	info, _ := debug.ReadBuildInfo()
	_, err := fmt.Fprintf(std.Out, "%s (supports cluster version %d)\n",
		release.Describe("tapedeck", info), compat.Latest())
	return err
}

// checkValues holds the command line's values to what can be meant: what was given
// is not empty, and no number or duration is below its flag's least, which is 0
// where the flag names none.
func checkValues(ctx *kong.Context) error {
	for _, p := range ctx.Path {
		// What the environment sets to nothing is not set; here are only flags given.
		if p.Flag != nil && isEmpty(p.Flag.Target) && !clearsSetting(ctx, p.Flag) {
			what := "pass a value or omit the flag"
			if instead := p.Flag.Tag.Get("everything"); instead != "" {
				what = "use " + instead + " to match all messages"
			}
			return fmt.Errorf("--%s: empty value; %s", p.Flag.Name, what)
		}
	}
	for _, f := range ctx.Flags() {
		if err := atLeast(f.Target, f.Tag.Get("least")); err != nil {
			return fmt.Errorf("--%s: %w", f.Name, err)
		}
	}
	return checkConfirmations(ctx)
}

// clearsSetting reports whether an empty value of a flag removes a setting. In a creation it is still a mistake,
// such as an unset shell variable.
func clearsSetting(ctx *kong.Context, f *kong.Flag) bool {
	return f.Tag.Has("clears") && ctx.Selected().Name == "update"
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	// An empty list of partitions would select all of them.
	return (v.Kind() == reflect.String || v.Type() == reflect.TypeFor[[]uint32]()) && v.Len() == 0
}

func atLeast(v reflect.Value, least string) error {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return nil
		}
		v = v.Elem()
	}
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		low, _ := time.ParseDuration(least)
		if d := time.Duration(v.Int()); d < low {
			return fmt.Errorf("%v is below the minimum of %v", cli.FormatDuration(d), cli.FormatDuration(low))
		}
	case v.CanUint():
		low, _ := strconv.ParseUint(least, 10, 64)
		if v.Uint() < low {
			return fmt.Errorf("%d is below the minimum of %d", v.Uint(), low)
		}
	case v.CanInt():
		low, _ := strconv.ParseInt(least, 10, 64)
		if v.Int() < low {
			return fmt.Errorf("%d is below the minimum of %d", v.Int(), low)
		}
	}
	return nil
}
