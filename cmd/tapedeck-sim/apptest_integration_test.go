//go:build integration

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/tapedeck-sim/internal/overlay"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

var full = flag.Bool("full", false, "measure exact replay at full size (make replay)")

// size chooses between the reduced and the full run.
func size[T any](reduced, whole T) T {
	if *full {
		return whole
	}
	return reduced
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func enterShop(t *testing.T) { enterExample(t, "shop") }

// enterExample copies an example application into a module of its own, as a user would have it.
func enterExample(t *testing.T, name string) {
	const module = "github.com/tapedeck/tapedeck"
	root, err := moduleRoot()
	mustSucceed(t, err)
	dir := t.TempDir()
	mustSucceed(t, os.CopyFS(dir, os.DirFS(filepath.Join(root, "sim/apptest/testdata", name))))
	t.Chdir(dir)
	t.Setenv("GOWORK", "off")
	t.Setenv("TAPEDECK_ARTIFACTS", t.TempDir())
	for _, name := range []string{"go.mod", "go.sum"} { // pins the same dependencies
		text, err := os.ReadFile(filepath.Join(root, name))
		mustSucceed(t, err)
		mustSucceed(t, os.WriteFile(name, text, 0o600))
	}
	mustSucceed(t, exec.CommandContext(t.Context(), "go", "mod", "edit", "-module=example.com/"+name,
		"-require="+module+"@v0.0.0", "-replace="+module+"="+root).Run())
}

// linesOf returns the lines of an output that begin with one of the labels, such as "verdict|swept".
func linesOf(printed, labels string) string {
	return strings.Join(regexp.MustCompile(`(?m)^(`+labels+`) .*`).FindAllString(printed, -1), "\n")
}

func TestIntegrationReplayIsExact(t *testing.T) {
	enterShop(t)
	seeds := size(4, 50)
	t.Log(expectTest(t, []string{"--seeds", fmt.Sprint("1..", seeds), "--repeat", size("2", "5")}, sim.Passed,
		fmt.Sprintf("repeated  %d distinct histories; 0 seeds", seeds)))
	if *full {
		t.Log(expectTest(t, []string{"--seeds=1..200"}, sim.Passed, "200 seeds or files, 0 failed, 1 skipped"))
	}
}

// Shrinking starts from a plan with all of a seed's faults, so that plan must give the seed's run.
func TestIntegrationReplayPlanOfASeed(t *testing.T) {
	enterShop(t)
	temp := t.TempDir()
	toolchain, err := overlay.New(t.Context(), temp, nil)
	mustSucceed(t, err)
	binary := &testBinary{Path: filepath.Join(temp, "test"), Dir: ".", Temp: temp, Timeout: time.Minute}
	mustSucceed(t, toolchain.BuildTest(t.Context(), ".", binary.Path, "-tags="))
	for seed := range uint64(2) {
		plan := appreplay.Plan{Test: "TestShop", Seed: seed + 1}
		drawn, err := binary.Run(t.Context(), appreplay.Request{Plan: plan})
		mustSucceed(t, err)
		plan.Faults = drawn.Faults
		planned, err := binary.Run(t.Context(), appreplay.Request{Plan: plan, Fixed: true})
		mustSucceed(t, err)
		if len(drawn.Faults) == 0 || len(drawn.Trace) == 0 || !slices.Equal(drawn.Trace, planned.Trace) {
			t.Errorf("seed %d has %d faults, and its plan differs at %q", plan.Seed, len(drawn.Faults),
				drawn.Difference(&planned))
		}
	}
}

func TestIntegrationReplayApplicationBugs(t *testing.T) {
	bugs := []string{"charge", "memory-dedup", "early-ack", "lost-update", "key-order"}
	for _, bug := range size(bugs[:1], bugs) {
		t.Run(bug, func(t *testing.T) {
			enterShop(t)
			withBug := func(args ...string) []string { return append(args, "--", "-bug="+bug) }
			printed := expectTest(t, withBug("--seeds=1..20", "--first"), sim.SafetyBroken, "; 0 seeds or files did not replay")
			t.Log(linesOf(printed, "verdict|shrunk"))
			plan, err := appreplay.ReadPlan(strings.TrimPrefix(linesOf(printed, "written"), "written   "))
			mustSucceed(t, err)
			isRace := bug == "lost-update"
			maxFaults := 3
			if isRace { // removing any fault changes the goroutine schedule, which can hide the race
				maxFaults = 10
			}
			if len(plan.Faults) > maxFaults {
				t.Fatalf("got %d faults, want at most %d:\n%s", len(plan.Faults), maxFaults, printed)
			}
			if !isRace && !strings.Contains(printed, "story of orders") {
				t.Fatalf("want the story of an order, got:\n%s", printed)
			}
			t.Log(plan)
			_, err = os.Stat(filepath.Join(filepath.Dir(plan.Path), "run.html"))
			mustSucceed(t, err)
			expectTest(t, withBug("--replay", plan.Path, "--repeat", size("2", "10")), sim.SafetyBroken,
				"1 distinct histories; 0 seeds")

			// As a regression test, the file fails until the bug is fixed.
			mustSucceed(t, os.Mkdir("testdata", 0o700))
			mustSucceed(t, os.Rename(plan.Path, "testdata/found.faults"))
			expectTest(t, withBug("--seeds=1..2", "--first", "--workers=1"), sim.SafetyBroken,
				"TestShop found.faults test failed")
			expectTest(t, []string{"--seeds=1..2"}, sim.Passed, "3 seeds or files, 0 failed")
		})
	}
}

func TestIntegrationReplayKills(t *testing.T) {
	enterExample(t, "mailer")
	expectTest(t, []string{"--seeds=1..2", "--repeat=2"}, sim.Passed, "2 seeds or files, 0 failed")
	for _, worker := range []string{"release-on-error", "seen-first"} {
		expectTest(t, []string{"--seeds=1", "--tries=0", "--", "-worker=" + worker}, sim.SafetyBroken, "got no mail")
	}
}

func TestIntegrationReplayVerdicts(t *testing.T) {
	enterShop(t)
	mistake := func(name string, args ...string) []string {
		return append(args, "--run=Mistake", "--seeds=1..2", "--workers=1", "--", "-mistake="+name)
	}
	expectTest(t, mistake(""), usageExit, "has called apptest.Run")
	expectTest(t, append(mistake("none"), "-unknown"), usageExit, "flag provided but not defined")
	expectTest(t, mistake("skip"), sim.Undecided, "every run of TestMistake", "2 skipped: undecided")
	report := filepath.Join(t.TempDir(), "report.json")
	expectTest(t, mistake("idle", "--json", report), sim.Undecided, "seed 2 undecided", "the faults tested nothing")
	if text, _ := os.ReadFile(report); strings.Count(string(text), `"verdict": "undecided"`) != 3 {
		t.Errorf("want two undecided seeds in an undecided sweep, got:\n%s", text)
	}
	expectTest(t, mistake("setup"), sim.SafetyBroken, "outside apptest.Run: mistakes_test.go", "cannot set up")
	expectTest(t, mistake("panic", "--first"), sim.Crashed, "panic: a planted panic", " faults to 0 ", "; 0 seeds")
	expectTest(t, mistake("stuck", "--first"), sim.LivenessBroken, "did not finish within 1m0s",
		"your code is at:", "in apptest.(*Cluster).AwaitAcked", "; 0 seeds")
	expectTest(t, mistake("deaf", "--first", "--tries=0"), sim.Crashed, "your code is at:\n\t  shop.TestMistake.")
	expectTest(t, mistake("spin", "--timeout=3s"), sim.LivenessBroken, "a goroutine spins", "shop.spin(",
		"your code is at:\n  shop.spin (", "1 seeds or files,")
	expectTest(t, mistake("process", "--repeat=2"), sim.Undecided, "first differ here", `1: 5.`, "The usual causes")
	expectTest(t, mistake("process-fails"), sim.SafetyBroken, "it failed", "2 seeds or files did not replay exactly")

	t.Setenv("TZ", "America/New_York")
	expectTest(t, mistake("local-time"), sim.Passed, "2 seeds or files, 0 failed")
	expectTest(t, []string{"--seeds=1"}, sim.Passed, "skipped   TestMistake, before", "1 skipped")
	late := "\ufefftest TestShop\nseed 1\nfault \"power loss\" at=9h for=1s"
	mustSucceed(t, os.WriteFile("late.faults", []byte(late), 0o600))
	expectTest(t, []string{"--replay=late.faults"}, sim.Undecided, `had no effect: fault "power loss" at=9h`)
	mustSucceed(t, os.WriteFile("bad.faults", []byte("test TestShop\nseed 1\nfault \"flood\" for=1s"), 0o600))
	expectTest(t, []string{"--replay=bad.faults"}, usageExit, `bad.faults: invalid fault: unknown fault "flood"`)
	mustSucceed(t, os.WriteFile("broken.go", []byte("package shop\nvar _ = missing"), 0o600))
	expectTest(t, nil, usageExit, "cannot build the tests of example.com/shop", "undefined: missing")
}

var brokerSweep = []string{"../../sim/apptest", "--tags=integration", "--run=^TestSweep$"}

func TestIntegrationReplayBroker(t *testing.T) {
	t.Log(expectTest(t, append(brokerSweep, size("--seeds=1..4", "--seeds=1..50")), sim.Passed, " 0 skipped"))
	t.Log(expectTest(t, append(brokerSweep, size("--seeds=5..6", "--seeds=51..55"), "--repeat=2"),
		sim.Passed, "; 0 seeds"))
}

func TestIntegrationReplayGoogleClient(t *testing.T) {
	t.Chdir("../../tools/pubsubtest")
	t.Log(expectTest(t, []string{"./replay", "--tags=integration", size("--seeds=1..2", "--seeds=1..25"), "--repeat=2"},
		sim.Passed, " 0 skipped"))
}

func TestIntegrationReplayKafkaClients(t *testing.T) {
	t.Chdir("../../tools/kafkaclients")
	t.Log(expectTest(t, []string{"./replay", "--tags=integration", size("--seeds=1..2", "--seeds=1..30"), "--repeat=2"},
		sim.Passed, " 0 skipped"))
}

func TestIntegrationReplayKafkaServiceBugs(t *testing.T) {
	t.Chdir("../../tools/kafkaclients")
	for bug, story := range map[string]string{
		"early-commit":   `(?s)charged 0 times.* delivered to client1 \(group billing\).*(committed by|commit from) client1`,
		"not-idempotent": `(?s)charged [2-9] times.* delivered to client1 .* redelivered to client1 \(group billing\)`,
	} {
		t.Run(bug, func(t *testing.T) {
			printed := expectTest(t, []string{"./replay", "--tags=integration", "--run=^TestBilling$", "--seeds=1..5",
				"--first", "--workers=1", "--out", t.TempDir(), "--", "-bug=" + bug}, sim.SafetyBroken, "; 0 seeds")
			t.Log(linesOf(printed, "verdict|shrunk"))
			plan, err := appreplay.ReadPlan(strings.TrimPrefix(linesOf(printed, "written"), "written   "))
			mustSucceed(t, err)
			if len(plan.Faults) > 2 || !regexp.MustCompile(story).MatchString(printed) {
				t.Errorf("want at most two faults and a story like %s, got:\n%s", story, printed)
			}
		})
	}
}

// The sweep must catch the first three bugs. For the others, the test only logs the result.
func TestIntegrationReplayOuterBugs(t *testing.T) {
	const caught = 3
	bugs := outerBugs(t)
	// Each bug needs a build of its own, so the reduced run has only one.
	for i, path := range size(bugs[:1], bugs) {
		printed, exit := runTest(append(brokerSweep, "--bug", path, "--seeds=1..20", "--first", "--tries=0",
			"--out", t.TempDir())...)
		isMissed := i < caught && exit == sim.Passed
		if isMissed || exit == usageExit || exit == sim.Undecided {
			t.Error(printed)
		}
		t.Logf("%s\n%s", filepath.Base(path), linesOf(printed, "verdict|swept"))
	}
}
