package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// runTest runs tapedeck-sim test as main does, and returns its output and exit code.
func runTest(args ...string) (string, int) {
	var printed strings.Builder
	out := &output{Writer: &printed, stderr: &printed}
	ctx, err := newParser(new(cli)).Parse(asMeant(append([]string{"test"}, args...)))
	if err == nil {
		err = ctx.Run(out)
	}
	if err != nil {
		return printed.String() + err.Error(), usageExit
	}
	return printed.String(), out.exit
}

func expectTest(t *testing.T, args []string, exit int, texts ...string) string {
	t.Helper()
	printed, got := runTest(args...)
	for _, text := range texts {
		if got != exit || !strings.Contains(printed, text) {
			t.Fatalf("%q: want exit code %d and %q, got %d:\n%s", args, exit, text, got, printed)
		}
	}
	return printed
}

// None of these gets as far as a build.
func TestTestCommandRefusesBadInput(t *testing.T) {
	for args, want := range map[string]string{
		"--seeds 5..1":               "not of the form",
		"--seeds 1 --replay a":       "can't be used together",
		"--replay missing.faults":    "no such file",
		"--replay main.go":           "main.go:1: unexpected",
		"--repeat 0":                 "must be positive",
		"--run (":                    "--run: ",
		"./missing":                  "go list",
		"../../core/probe -- -extra": "no test in the given packages imports",
	} {
		expectTest(t, strings.Fields(args), usageExit, want)
	}
}

func TestPlantedOuterBugsApply(t *testing.T) {
	for _, path := range outerBugs(t) {
		if _, err := (&testCommand{Bug: path}).plantedFiles(); err != nil {
			t.Error(err)
		}
	}
}

// outerBugs lists the bugs for client, node/live and net.
func outerBugs(t *testing.T) []string {
	paths, err := filepath.Glob("../../sim/apptest/testdata/bugs/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no planted bugs: %v", err)
	}
	return paths
}
