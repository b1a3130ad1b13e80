package scenarios

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// docs/internals/subscription-behavior.md has a row for each behaviour, no file in two rows, and
// each file is there; TestScenarios replays them.
func TestBehavioursHaveScenarios(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/subscription-behavior.md")
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\[([a-z_]+)\]\(\.\./\.\./scenarios/([a-z_]+)\.txt\) \|$`)
	rows := map[string]bool{}
	for line := range strings.Lines(string(page)) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| --- ") || strings.HasSuffix(line, "Scenario |") {
			continue
		}
		m := link.FindStringSubmatch(line)
		switch {
		case m == nil || m[1] != m[2]:
			t.Errorf("this row names no scenario: %s", line)
		case rows[m[1]]:
			t.Errorf("%s is in two rows; each behaviour has a file of its own", m[1])
		default:
			rows[m[1]] = true
			if text, err := os.ReadFile(m[1] + ".txt"); err != nil || !strings.Contains(string(text), "subscribe ") {
				t.Errorf("%s does not show a subscription (%v)", m[1], err)
			}
		}
	}
	if len(rows) < 19 {
		t.Errorf("the table has %d behaviours, want at least 19", len(rows))
	}
}
