package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// This file shows a status line on a terminal while a long command runs. It never
// writes to a file or a pipe, so scripts see the same output with or without it.

const (
	interval  = 500 * time.Millisecond // between redraws, and before the first one
	eraseLine = "\r\x1b[K"
)

// terminal is the screen that standard output and standard error share.
type terminal struct {
	width func() int

	mu      sync.Mutex
	out     io.Writer
	depth   int  // number of active Show calls
	drawn   bool // the status line is on the screen
	midLine bool // regular output has left a line unfinished
}

// stream erases the status line before each write.
type stream struct {
	out      io.Writer
	terminal *terminal
}

// Streams returns the writers that a command must use for standard output and standard
// error. Progress is off when standard output is a pipe, because the next program in the
// pipeline may write to the same terminal.
func Streams() (stdout, stderr io.Writer) {
	info, err := os.Stdout.Stat()
	if err != nil || info.Mode()&os.ModeNamedPipe != 0 || !IsTerminal(os.Stderr) || os.Getenv("TERM") == "dumb" {
		return os.Stdout, os.Stderr
	}
	t := &terminal{out: os.Stderr, width: func() int {
		if width, _, err := term.GetSize(int(os.Stderr.Fd())); err == nil && width > 0 {
			return width
		}
		return 80
	}}
	if IsTerminal(os.Stdout) {
		return stream{os.Stdout, t}, stream{os.Stderr, t}
	}
	return os.Stdout, stream{os.Stderr, t}
}

// UnwrapStream returns the writer behind a result of Streams, for code that needs the *os.File.
func UnwrapStream(w io.Writer) io.Writer {
	if s, ok := w.(stream); ok {
		return s.out
	}
	return w
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(v any) bool {
	if f, ok := v.(*os.File); ok {
		return term.IsTerminal(int(f.Fd()))
	}
	_, ok := v.(stream)
	return ok
}

func (s stream) Write(p []byte) (int, error) {
	t := s.terminal
	t.mu.Lock()
	defer t.mu.Unlock()
	t.erase()
	if len(p) > 0 {
		t.midLine = p[len(p)-1] != '\n'
	}
	return s.out.Write(p)
}

// ShowProgress displays the elapsed time and the result of status until stop is called. It calls
// status from another goroutine. Calls can nest, and the innermost is displayed. Show does
// nothing unless stderr is a terminal returned by Streams.
func ShowProgress(stderr io.Writer, status func() string) (stop func()) {
	s, ok := stderr.(stream)
	if !ok {
		return func() {}
	}
	t, start, done := s.terminal, time.Now(), make(chan struct{})
	depth := t.nest(1)
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-done:
				return
			case <-tick:
				t.draw(depth, fmt.Sprintf("[%v] %s", time.Since(start).Truncate(time.Second), status()))
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
		t.nest(-1)
	}
}

// ProgressLabel is Show with a fixed status.
func ProgressLabel(stderr io.Writer, status string) (stop func()) {
	return ShowProgress(stderr, func() string { return status })
}

func (t *terminal) nest(delta int) (depth int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.erase()
	t.depth += delta
	return t.depth
}

func (t *terminal) draw(depth int, status string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if depth == t.depth && !t.midLine {
		_, _ = fmt.Fprintf(t.out, "%s%.*s", eraseLine, t.width()-1, status) // a wrapped line could not be erased
		t.drawn = true
	}
}

// erase requires t.mu.
func (t *terminal) erase() {
	if t.drawn {
		_, _ = io.WriteString(t.out, eraseLine)
		t.drawn = false
	}
}
