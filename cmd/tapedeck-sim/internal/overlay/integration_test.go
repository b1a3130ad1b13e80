//go:build integration

package overlay

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func buildProbe(t *testing.T) string {
	dir := t.TempDir()
	binary := filepath.Join(dir, "probe")
	toolchain, err := New(t.Context(), dir, nil)
	if err == nil {
		err = toolchain.BuildTest(t.Context(), "./testdata/probe", binary)
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

func TestIntegrationSeedDeterminesTheRun(t *testing.T) {
	const seeds = 8
	binary, results := buildProbe(t), map[string]uint64{}
	lostUpdates := 0
	for seed := range uint64(seeds) {
		for _, gc := range []string{"off", "100", "10"} {
			cmd := exec.CommandContext(t.Context(), binary, "-test.timeout=20s", "-test.run=TestProbe")
			cmd.Dir, cmd.Env = "testdata/probe", append(Environment(seed), "GOGC="+gc)
			printed, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("seed %d: %v\n%s", seed, err, printed)
			}
			results[string(printed)] = seed
			lostUpdates += strings.Count(string(printed), "lost updates true")
		}
	}
	if len(results) != seeds || lostUpdates == 0 {
		t.Errorf("want one result per seed, and lost updates in some; got %v", results)
	}
}

func TestIntegrationKill(t *testing.T) {
	binary := buildProbe(t)
	for seed := range uint64(20) {
		cmd := exec.CommandContext(t.Context(), binary, "-test.timeout=20s", "-test.run=TestKill")
		cmd.Env = append(Environment(seed), "GOGC=1")
		if printed, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, printed)
		}
	}
}

// The go command downloads toolchains into the module cache, and refuses overlays there.
func TestIntegrationToolchainInModuleCache(t *testing.T) {
	installed, err := output(exec.CommandContext(t.Context(), "go", "env", "GOROOT"))
	if err != nil {
		t.Fatal(err)
	}
	cache := t.TempDir()
	root := filepath.Join(cache, "toolchain")
	if err := os.Symlink(strings.TrimSpace(string(installed)), root); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	t.Setenv("GOTOOLCHAIN", "local")
	t.Setenv("GOMODCACHE", cache)
	t.Setenv("GOROOT", root)
	buildProbe(t)
}
