//go:build integration

package apptest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// TestSweep is for tapedeck-sim test; see TestIntegrationReplayBroker there.
func TestSweep(t *testing.T) {
	t.Run("plain", func(t *testing.T) { apptest.Run(t, apptest.Options{}, mixedWorkload) })
	t.Run("secured", func(t *testing.T) {
		apptest.Run(t, apptest.Options{Auth: true, ObjectStore: true}, mixedWorkload)
	})
}

func TestIntegrationFiveNodes(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 5, Seeds: 2, FaultInterval: time.Second / 2}, mixedWorkload)
}

// The examples must work in a user's module, and the manual must show them as they are.
func TestIntegrationExampleModule(t *testing.T) {
	const module = "github.com/tapedeck/tapedeck"
	root, dir := must(filepath.Abs("../..")), t.TempDir()
	must(0, os.CopyFS(dir, os.DirFS("../testdata/example")))
	for _, name := range []string{"go.mod", "go.sum"} { // pins the same dependencies
		must(0, os.WriteFile(filepath.Join(dir, name), must(os.ReadFile(filepath.Join(root, name))), 0o600))
	}
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off", "TAPEDECK_SEEDS=", "TAPEDECK_ARTIFACTS="+t.TempDir())
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
	must(run("mod", "edit", "-module=example.com/billing", "-require="+module+"@v0.0.0", "-replace="+module+"="+root))
	if output, err := run("test", "-vet=off", "-v"); err != nil || strings.Count(output, "\n--- PASS") != 4 {
		t.Errorf("want four passing tests, got %v:\n%s", err, output)
	}
	output, err := run("test", "-vet=off", "-run=TestPayments", "-idempotent=false")
	if err == nil || !strings.Contains(output, "100 payments caused") || !strings.Contains(output, "broker: durable ok") {
		t.Errorf("the double charge was not caught: %v\n%s", err, output)
	}
	manual := string(must(os.ReadFile(filepath.Join(root, "docs/internals/simulator.md"))))
	_, code, _ := strings.Cut(string(must(os.ReadFile(filepath.Join(dir, "simulator_test.go")))), "func Test")
	if !strings.Contains(manual, code) {
		t.Error("docs/internals/simulator.md does not match simulator_test.go")
	}
}

func TestIntegrationTenIdleMinutes(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		c.CreateTopic("orders", 1, "mail")
		r := &reader{t: t, settings: &tapedeckv1.CreateSubscriptionRequest{Name: "mail"}, done: map[int]bool{}}
		c.Go(r.run)
		time.Sleep(10 * time.Minute)
		start := time.Now()
		c.Publish("orders", "", "0")
		if c.AwaitAcked("orders/mail"); time.Since(start) > time.Second {
			t.Errorf("the first message after the pause took %v", time.Since(start))
		}
	})
}
