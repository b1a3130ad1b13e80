// Package cli holds what the commands of tapedeck share: standard streams, help texts, size flags
// and the JSON form of messages.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tapedeck/tapedeck/internal/errtext"
)

// Stdio is what a command reads and writes, so that tests can take its place.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}

// Notef prints a line to standard error, where it does not disturb scripts.
func (s *Stdio) Notef(format string, args ...any) {
	// Notes quote the errors of nodes, which can contain text that another client has chosen.
	text := errtext.Escape(fmt.Sprintf(format, args...), "\n\t")
	_, _ = fmt.Fprintln(s.Err, text)
}

// ErrInterrupted is what a command ends with when it is stopped before it is done.
var ErrInterrupted = errors.New("interrupted")

// ExitCode ends a command that has printed its result with this code, and without a message.
type ExitCode int //nolint:errname // it is a result, not a failure

func (c ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// Interruptible runs what may wait for input, and stops waiting for it when ctx
// ends: a read of a terminal or pipe ends only with its input. What runs on then
// must harm nobody.
func Interruptible(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ErrInterrupted
	}
}

// Count is a number of things in words: 1 message, 2 messages.
func Count[N int | uint32 | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	switch head, y := strings.CutSuffix(thing, "y"); {
	case y:
		thing = head + "ies"
	case strings.HasSuffix(thing, "ch"):
		thing += "es"
	default:
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// RewordedError shows another text for its cause.
type RewordedError struct {
	Text  string
	Cause error
}

func (e RewordedError) Error() string { return e.Text }

func (e RewordedError) Unwrap() error { return e.Cause }
