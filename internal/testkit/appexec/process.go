package appexec

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/errtext"
)

const (
	// maxOutputBytes is how much of the end of an output is kept.
	maxOutputBytes = 4 << 20
	// outputDelay limits the wait for the output of processes that a command has left behind.
	outputDelay = 200 * time.Millisecond
)

// runInGroup runs a command. It kills the whole group if ctx ends first.
func runInGroup(ctx context.Context, group *processGroup, args, env []string, output io.Writer) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = env
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.Cancel = group.kill
	cmd.WaitDelay = outputDelay
	group.adopt(cmd)
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil // the command itself has succeeded
	}
	return err
}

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

// lastLines returns at most count lines, each shortened and with a line break.
func lastLines(text string, count int) string {
	if text == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	var tail strings.Builder
	for _, line := range lines[max(0, len(lines)-count):] {
		tail.WriteString(errtext.Shorten(line, printedLineBytes) + "\n")
	}
	return tail.String()
}
