//go:build integration

package kafkaclients

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	// exitSafetyBroken is the exit code of tapedeck-sim exec if the test command has failed.
	exitSafetyBroken = 10
	// exampleClusters is how many clusters run at once. They mostly wait, so it exceeds go test's -parallel.
	exampleClusters  = 6
	earlyCommitCause = "app1 acknowledged or committed it before the work was done"
)

// exampleServices are the commands of the billing service. Their last argument is the planted bug.
var exampleServices = []struct{ language, command string }{
	{"Python", "sh testdata/run.sh python billing/service.py "},
	{"Java", "sh testdata/run.sh java testdata/billing/Service.java "},
	{"TypeScript", "sh testdata/run.sh typescript billing/service.ts "},
}

// execBilling runs check.py against a service, and returns the report of tapedeck-sim exec.
func execBilling(t *testing.T, service string, flags, checkFlags []string, wantExit int) string {
	t.Helper()
	args := slices.Concat([]string{"exec", "--topic", "payments:2", "--app", service}, flags,
		[]string{"--", "sh", "testdata/run.sh", "python", "billing/check.py"}, checkFlags)
	cmd := exec.CommandContext(t.Context(), "../../bin/tapedeck-sim", args...)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != wantExit {
		t.Fatalf("want exit code %d, got %v:\n%s", wantExit, err, output)
	}
	return string(output)
}

// TestIntegrationExecExamples kills each example service at the moment that exposes each planted bug.
func TestIntegrationExecExamples(t *testing.T) {
	t.Parallel()
	cases := []struct {
		bug, fault string
		exit       int
		want       []string
	}{
		{"none", "crash before ack", 0, []string{"crash before ack: app1 is killed", "broker: durable ok"}},
		{"not-idempotent", "crash before ack", exitSafetyBroken,
			[]string{"was charged 2 times", "commit from app1: lost", "redelivered to app1 (group billing)"}},
		{"early-commit", "crash after ack", exitSafetyBroken,
			[]string{"was charged 0 times", "committed by app1", "crash after ack: app1 is killed", earlyCommitCause}},
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, exampleClusters)
	for _, c := range cases {
		for _, service := range exampleServices {
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				t.Run(service.language+"/"+c.bug, func(t *testing.T) {
					dir := t.TempDir()
					plan := filepath.Join(dir, "kill.faults")
					check(t, os.WriteFile(plan, []byte("test exec\nseed 1\nfault \""+c.fault+"\" for=1h\n"), 0o600))
					flags := []string{"--replay", plan, "--out", dir, "--timeout", "3m"}
					report := execBilling(t, service.command+c.bug, flags, []string{"--payments=8", "--no-heal"}, c.exit)
					contains(t, report, c.want...)
				})
			})
		}
	}
	running.Wait()
}

// protocolServices are the billing service with Kafka 4's protocols, and how a story shows an ack of each.
var protocolServices = []struct{ protocol, acked string }{{"share", "acked by app1"}, {"consumer", "committed by app1"}}

// TestExecProtocols kills each of protocolServices right after an ack, and runs the correct ones under all faults.
func TestExecProtocols(t *testing.T) {
	if !*full {
		t.Skip("takes minutes: run make exec-examples")
	}
	for _, service := range protocolServices {
		command := "sh testdata/run.sh python billing/protocols.py " + service.protocol
		kill := func(t *testing.T, bug string, exit int) string {
			dir := t.TempDir()
			plan := filepath.Join(dir, "kill.faults")
			check(t, os.WriteFile(plan, []byte("test exec\nseed 1\nfault \"crash after ack\" for=1h\n"), 0o600))
			flags := []string{"--replay", plan, "--out", dir, "--timeout", "3m"}
			return execBilling(t, command+" "+bug, flags, []string{"--payments=8", "--no-heal"}, exit)
		}
		t.Run(service.protocol+"/none", func(t *testing.T) {
			contains(t, kill(t, "none", 0), "crash after ack: app1 is killed", "broker: durable ok")
		})
		t.Run(service.protocol+"/early-commit", func(t *testing.T) {
			contains(t, kill(t, "early-commit", exitSafetyBroken), "was charged 0 times", service.acked, earlyCommitCause)
		})
		t.Run(service.protocol+"/sweep", func(t *testing.T) {
			flags := []string{"--seeds", "1.." + strconv.Itoa(exampleClusters), "--workers", strconv.Itoa(exampleClusters)}
			report := execBilling(t, command+" none", flags, nil, 0)
			t.Log(report)
			contains(t, report, "0 failed: passed")
		})
	}
}

// TestExecExamplesSweep runs the example services under the default faults. Five seeds must find each planted bug,
// and the correct services must pass thirty.
func TestExecExamplesSweep(t *testing.T) {
	if !*full {
		t.Skip("takes half an hour: run make exec-examples")
	}
	for _, c := range []struct {
		bug, seeds string
		exit       int
		want       []string
	}{
		// The story names no cause if the lost payment was also redelivered.
		{"early-commit", "1..5", exitSafetyBroken, []string{"was charged 0 times", "committed by app1"}},
		{"not-idempotent", "1..5", exitSafetyBroken, []string{"was charged", "redelivered to app1 (group billing)"}},
		{"none", "1..30", 0, []string{"0 failed: passed"}},
	} {
		for _, service := range exampleServices {
			t.Run(service.language+"/"+c.bug, func(t *testing.T) {
				flags := []string{"--seeds", c.seeds, "--workers", strconv.Itoa(exampleClusters)}
				report := execBilling(t, service.command+c.bug, flags, nil, c.exit)
				t.Log(report)
				if found := strings.Count(report, " command failed: "); c.bug == "early-commit" && found < 3 {
					t.Errorf("%d of five seeds found the bug, want at least three", found)
				}
				contains(t, report, c.want...)
			})
		}
	}
}
