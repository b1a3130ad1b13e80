package scenarios

import (
	"os"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
)

func TestReadmeScenario(t *testing.T) {
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(readme), "```scenario\n")
	if !found {
		t.Fatal("the README has no scenario")
	}
	text, _, _ = strings.Cut(text, "```")
	r, err := sim.RunScenario(text, nil)
	if err != nil || len(r.Differences) > 0 || r.Exit != sim.Passed {
		t.Errorf("the scenario gives %s, %v, %v:\n%s", sim.ExitName(r.Exit), err, r.Differences, text)
	}
}
