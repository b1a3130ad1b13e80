package compaction

import (
	"strings"
	"testing"
	"time"
)

func TestALastingFailureToDeleteChunksIsShown(t *testing.T) {
	h := &fakeHost{now: 1, full: true}
	c := New(Config{StepBytes: 1 << 20}, h, &fakeLog{index: Index{Unused: 5}})
	run := func(d time.Duration) string {
		for end := h.now.Add(d); h.now < end; h.now = h.now.Add(retryAfter) {
			c.Advance()
		}
		return strings.Join(c.Warnings(), "; ")
	}
	if got := run(warnAfter / 2); got != "" {
		t.Errorf("a short failure: %q", got)
	}
	if got := run(warnAfter); !strings.Contains(got, "cannot be freed: the disk is full") {
		t.Errorf("a lasting failure: %q", got)
	}
	h.full = false
	if got := run(time.Second); got != "" {
		t.Errorf("after a success: %q", got)
	}
}
