package deploy_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var metricName = regexp.MustCompile(`\btapedeck_\w+`)

type alertRule struct {
	Alert, Expr string
	Annotations struct{ Runbook string }
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	check(t, err)
	return string(data)
}

func alertRules(t *testing.T) (rules []alertRule) {
	var file struct{ Groups []struct{ Rules []alertRule } }
	check(t, yaml.Unmarshal([]byte(readFile(t, "monitoring/alerts.yml")), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

func TestEveryAlertHasRunbookEntry(t *testing.T) {
	rules, runbook := alertRules(t), readFile(t, "../docs/operations/runbook.md")
	if entries := strings.Count(runbook, "\n### "); entries != len(rules) {
		t.Errorf("%d runbook entries for %d alerts", entries, len(rules))
	}
	metrics := readFile(t, "../docs/reference/metrics.md")
	for _, r := range rules {
		if !strings.Contains(runbook, "\n### "+r.Alert+"\n") ||
			r.Annotations.Runbook != "docs/operations/runbook.md#"+strings.ToLower(r.Alert) {
			t.Errorf("%s does not link to its own runbook entry", r.Alert)
		}
		for _, name := range metricName.FindAllString(r.Expr, -1) {
			histogram := strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count")
			if !strings.Contains(metrics, "`"+name+"`") && !strings.Contains(metrics, "`"+histogram+"`") {
				t.Errorf("%s uses the undocumented metric %s", r.Alert, name)
			}
		}
	}
}
