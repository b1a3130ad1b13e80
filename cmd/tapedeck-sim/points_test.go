package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func TestPointsRepeatsAScenarioWithEachFault(t *testing.T) {
	const text = "# A comment.\ncluster nodes=3 topic=t seed=1\npublish t\ncheck\n----\n"
	file := filepath.Join(t.TempDir(), "publish.txt")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	out := &output{Writer: &printed, stderr: io.Discard}
	if err := (&pointsCommand{Scenario: file, Kind: "disk/sync/journal", PerKind: 2}).Run(out); err != nil {
		t.Fatal(err)
	}
	const want = "8 of 8 faults tried at 1 kinds of operations, 0 failed, 0 could not"
	if !strings.Contains(printed.String(), want) {
		t.Errorf("got %q, want %q", printed.String(), want)
	}
	if err := (&pointsCommand{Scenario: file, Kind: "dsik"}).Run(out); err == nil {
		t.Error("a kind that matches nothing is accepted")
	}
	plain, _ := sim.RunScenario(text, nil)
	for _, f := range sim.PointFaults(map[string]uint64{"disk/sync/journal": 1}) {
		if r, err := sim.RunScenario(withCommand(text, f.String()), nil); err != nil || r.Hash == plain.Hash {
			t.Errorf("%s has no effect, or fails with %v", &f, err)
		}
	}
}
