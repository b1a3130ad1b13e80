package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestAnInterruptedWaitDoesNotClaimItsTimeLimit(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	code := run(ctx, []string{"cluster", "wait", "--server", singleNode(t).server}, &cli.Stdio{Out: &out, Err: &out})
	if code == 0 || !strings.Contains(out.String(), "interrupted") || strings.Contains(out.String(), "10m") {
		t.Fatalf("exit code %d: %s", code, &out)
	}
}
