//go:build integration

package deploy_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// TestIntegrationSubscriptionAlerts follows incidents through time, at the shipped evaluation interval.
func TestIntegrationSubscriptionAlerts(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	var incidents map[string]struct {
		Series map[string]string
		Firing map[string][]string
	}
	check(t, yaml.Unmarshal([]byte(readFile(t, "testdata/incidents.yml")), &incidents))
	var tests []object
	for title, incident := range incidents {
		var checks []object
		input := []object{{"series": `up{job="tapedeck"}`, "values": "1x600"}}
		for series, values := range incident.Series {
			if !strings.HasPrefix(series, "tapedeck_") {
				series = "tapedeck_subscription_" + series
			}
			input = append(input, object{"series": series, "values": values})
		}
		for at, alerts := range incident.Firing {
			samples := []object{}
			for _, alert := range alerts {
				samples = append(samples, object{"labels": fmt.Sprintf(`{alertname="Tapedeck%s"}`, alert), "value": 1})
			}
			checks = append(checks,
				object{"expr": `count by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": at, "exp_samples": samples})
		}
		tests = append(tests, object{"name": title, "interval": "1m", "input_series": input, "promql_expr_test": checks})
	}
	file, err := yaml.Marshal(object{"rule_files": []string{"alerts.yml"}, "evaluation_interval": "15s", "tests": tests})
	check(t, err)
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("monitoring")))
	check(t, os.WriteFile(dir+"/tests.yml", file, 0o600))
	shell{t: t, dir: dir}.run("promtool test rules tests.yml")
}
