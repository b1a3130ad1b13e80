package appexec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/tapedeck/tapedeck/internal/errtext"
)

const (
	// maxOutputBytes is how much of the end of an output is kept. A log file has up to twice as much.
	maxOutputBytes   = 4 << 20
	printedLineBytes = 2000
)

// tailBuffer keeps the end of an output. It is safe for concurrent use.
type tailBuffer struct {
	mu        sync.Mutex
	data      []byte
	truncated bool
}

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p...)
	if excess := len(b.data) - maxOutputBytes; excess > 0 {
		b.data = b.data[excess:]
		b.truncated = true
	}
	return len(p), nil
}

func (b *tailBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.truncated {
		return "[earlier output omitted]\n" + string(b.data)
	}
	return string(b.data)
}

// processLog takes the output of a host's processes. It writes the file at once, so that the log survives even
// SIGKILL. It is safe for concurrent use.
type processLog struct {
	tail   tailBuffer
	stream func(line string) // may be nil

	mu        sync.Mutex
	file      *os.File
	fileBytes int
	partial   []byte // the start of a line that is not streamed yet
	err       error  // the first failure of the file
}

func newProcessLog(path string, stream func(line string)) (*processLog, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	return &processLog{file: file, stream: stream}, err
}

// Write never fails, because a full disk must not break the process's pipe. close returns the error.
func (l *processLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, _ = l.tail.Write(p)
	l.err = cmp.Or(l.err, l.writeFile(p))
	if l.stream != nil {
		l.streamLines(p)
	}
	return len(p), nil
}

func (l *processLog) writeFile(p []byte) error {
	if l.fileBytes+len(p) > 2*maxOutputBytes {
		if err := l.file.Truncate(0); err != nil {
			return err
		}
		l.fileBytes = 0
		p = []byte(l.tail.String())
	}
	n, err := l.file.Write(p)
	l.fileBytes += n
	return err
}

func (l *processLog) streamLines(p []byte) {
	for piece := range bytes.Lines(p) {
		l.partial = append(l.partial, piece...)
		if bytes.HasSuffix(piece, []byte("\n")) || len(l.partial) > printedLineBytes {
			l.flushStream()
		}
	}
}

func (l *processLog) flushStream() {
	if len(l.partial) > 0 {
		l.stream(printable(strings.TrimRight(string(l.partial), "\r\n")))
		l.partial = l.partial[:0]
	}
}

// note adds a line of tapedeck-sim's own.
func (l *processLog) note(format string, args ...any) {
	if text := l.tail.String(); text != "" && !strings.HasSuffix(text, "\n") {
		_, _ = fmt.Fprintln(l)
	}
	_, _ = fmt.Fprintf(l, "[tapedeck-sim: "+format+"]\n", args...)
}

func (l *processLog) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushStream()
	return errors.Join(l.err, l.file.Close())
}

// printable escapes what could command a terminal. Programs choose the names and texts in a report.
func printable(text string) string { return errtext.Escape(text, "\n\t") }

// lastLines returns at most count lines, each shortened, indented and with a line break.
func lastLines(text string, count int) string {
	if text == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	var tail strings.Builder
	for _, line := range lines[max(0, len(lines)-count):] {
		tail.WriteString("    " + printable(errtext.Shorten(strings.TrimSuffix(line, "\r"), printedLineBytes)) + "\n")
	}
	return tail.String()
}
