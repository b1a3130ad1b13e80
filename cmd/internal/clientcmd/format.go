package clientcmd

import (
	"fmt"
	"sync/atomic"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// formatFlag selects how commands print messages.
type formatFlag struct {
	Format string `help:"${output_format_help}" enum:"text,payload,raw,binary,jsonl" default:"text" env:"-"`
}

// AfterApply reconciles --format and --json: the one on the command line takes precedence.
func (f *formatFlag) AfterApply(ctx *kong.Context) error {
	for _, flag := range ctx.Flags() {
		if flag.Name != "json" || !flag.Target.Bool() || f.Format == "jsonl" {
			continue
		}
		if !onCommandLine(ctx, "format") {
			f.Format = "jsonl"
		} else if onCommandLine(ctx, "json") {
			return fmt.Errorf("--json cannot be combined with --format %s", f.Format)
		}
	}
	return nil
}

// messageWriter returns a function that prints one message. If the messages do not appear on
// the terminal, their count is shown there until stop is called.
func (f *formatFlag) messageWriter(std *cli.Stdio) (write func(*client.Message) error, stop func()) {
	p, terminal := newPrinter(std, f.Format == "jsonl"), cli.IsTerminal(std.Out)
	var written atomic.Uint64
	write = func(m *client.Message) (err error) {
		written.Add(1)
		switch {
		case f.Format == "payload" && terminal:
			_, err = fmt.Fprintln(std.Out, readable(m.Payload))
		case f.Format == "payload", f.Format == "raw":
			_, err = fmt.Fprintf(std.Out, "%s\n", m.Payload)
		case f.Format == "binary":
			_, err = std.Out.Write(m.Payload)
		default:
			err = p.message(m)
		}
		return err
	}
	if terminal {
		return write, func() {}
	}
	return write, cli.ShowProgress(std.Err, func() string { return cli.Count(written.Load(), "message") + " read" })
}
