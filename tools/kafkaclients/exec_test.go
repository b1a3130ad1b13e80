//go:build integration

package kafkaclients

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestIntegrationExecPythonService kills the example service at the moment that exposes each planted bug.
func TestIntegrationExecPythonService(t *testing.T) {
	for _, c := range []struct {
		bug, fault string
		exit       int
		want       []string
	}{
		{"none", "crash before ack", 0, []string{"crash before ack: app1 is killed", "broker: durable ok"}},
		{"not-idempotent", "crash before ack", 10,
			[]string{"was charged 2 times", "commit from app1: lost", "redelivered to app1 (group billing)"}},
		{"early-commit", "crash after ack", 10,
			[]string{"was charged 0 times", "committed by app1", "crash after ack: app1 is killed"}},
	} {
		t.Run(c.bug, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			plan := filepath.Join(dir, "kill.faults")
			check(t, os.WriteFile(plan, []byte("test exec\nseed 1\nfault \""+c.fault+"\" for=1h\n"), 0o600))
			cmd := exec.CommandContext(t.Context(), "../../bin/tapedeck-sim", "exec", "--replay", plan, "--out", dir,
				"--topic", "payments:2", "--timeout", "3m", "--app", "sh testdata/run.sh python billing/service.py "+c.bug,
				"--", "sh", "testdata/run.sh", "python", "billing/check.py", "--payments=8", "--no-heal")
			output, _ := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.exit {
				t.Fatalf("want exit code %d, got %v:\n%s", c.exit, cmd.ProcessState, output)
			}
			contains(t, string(output), c.want...)
		})
	}
}
