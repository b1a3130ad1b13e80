package testrun

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// This file runs tests that are meant to fail, so that other tests can inspect their reports.

const childVariable = "TAPEDECK_FAILING_TEST"

// RunFailing runs test in a child process, and checks that it fails with all the wanted texts in its
// output. It returns the files that the test saved, by name. t must be a top-level test.
func RunFailing(t *testing.T, test func(), want ...string) map[string]string {
	t.Helper()
	if os.Getenv(childVariable) != "" {
		test()
		t.SkipNow() // a failure takes precedence
	}
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	child.Env = append(os.Environ(), childVariable+"=1", "TAPEDECK_ARTIFACTS="+dir, "TAPEDECK_SEEDS=")
	output, err := child.CombinedOutput()
	for _, text := range want {
		if err == nil || !strings.Contains(string(output), text) || strings.Contains(string(output), "panic:") {
			t.Fatalf("want a failure with %q, got %v:\n%s", text, err, output)
		}
	}
	files := map[string]string{}
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Base(path)] = string(data)
	}
	return files
}
