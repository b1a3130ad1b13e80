package release_test

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/release"
	"github.com/tapedeck/tapedeck/tools/released"
)

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile("../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestNumberFollowsTheClusterVersion(t *testing.T) {
	if want := fmt.Sprintf("0.%d.0", compat.Latest()); release.Number != want {
		t.Errorf("release.Number is %s, want %s", release.Number, want)
	}
}

func TestTypeScriptClientHasTheNumber(t *testing.T) {
	type manifest struct {
		Version  string              `json:"version"`
		Packages map[string]manifest `json:"packages"`
	}
	var client, lock manifest
	if err := json.Unmarshal(readFile(t, "web/client/package.json"), &client); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(readFile(t, "web/package-lock.json"), &lock); err != nil {
		t.Fatal(err)
	}
	if locked := lock.Packages["client"].Version; client.Version != release.Number || locked != release.Number {
		t.Errorf("package.json has %q and package-lock.json %q, want %s", client.Version, locked, release.Number)
	}
}

func TestManualListsEveryRelease(t *testing.T) {
	const name = "docs/operations/upgrades.md"
	rows := []string{fmt.Sprintf("| %s | %d |", release.Number, compat.Latest())}
	for _, r := range released.All() {
		rows = append(rows, fmt.Sprintf("| 0.%[1]d.0 | %[1]d | %.12s |", r.Version, r.Commit))
	}
	page := string(readFile(t, name))
	for _, row := range rows {
		if !strings.Contains(page, "\n"+row) {
			t.Errorf("%s has no row %q", name, row)
		}
	}
}

func TestCommit(t *testing.T) {
	for version, want := range map[string]string{
		"":                                     "",
		"(devel)":                              "",
		"v0.5.0":                               "",
		"v0.0.0-20261230120000-0123456789ab":   "0123456789ab",
		"v0.4.1-0.20261230120000-0123456789ab": "0123456789ab",
	} {
		if got := release.Commit(&debug.BuildInfo{Main: debug.Module{Version: version}}); got != want {
			t.Errorf("module version %q: commit %q, want %q", version, got, want)
		}
	}
	checkout := &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}}}
	if got := release.Commit(checkout); got != "0123456789ab" {
		t.Errorf("built in a checkout: commit %q", got)
	}
}
