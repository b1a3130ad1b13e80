package cli

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStatusLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen, file strings.Builder
		stderr := stream{&screen, &terminal{out: &screen, width: func() int { return 12 }}}
		afterTick := func(want string) {
			t.Helper()
			<-time.After(interval) // virtual time
			synctest.Wait()
			stderr.terminal.mu.Lock()
			defer stderr.terminal.mu.Unlock()
			if got := strings.ReplaceAll(screen.String(), eraseLine, "|"); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			screen.Reset()
		}
		defer ProgressLabel(&file, "not a terminal")()
		ProgressLabel(stderr, "short command")()
		stop := ProgressLabel(stderr, "outer")
		afterTick("|[0s] outer")
		_, _ = io.WriteString(stderr, "prompt: ")
		afterTick("|prompt: ")
		_, _ = io.WriteString(stderr, "\n")
		stopInner := ProgressLabel(stderr, "truncated")
		afterTick("\n|[0s] trunca")
		stopInner()
		afterTick("||[2s] outer")
		stop()
		afterTick("|")
		if file.Len() > 0 {
			t.Errorf("wrote %q to a file", file.String())
		}
	})
}
