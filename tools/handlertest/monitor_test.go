//go:build integration

package handlertest

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
)

const (
	scrapeInterval = 5 * time.Second

	alertStuck       = "TapedeckSubscriptionStuck"
	alertFailing     = "TapedeckSubscriptionFailing"
	alertBehind      = "TapedeckSubscriptionFallingBehind"
	alertDeadLetters = "TapedeckDeadLettersArriving"
	alertPaused      = "TapedeckSubscriptionPausedLong"

	// An incident is extended by longestFor, which exceeds every `for` of those alerts.
	longestFor = 10 * time.Minute
	// resolveTime follows the recording. It exceeds the rules' ranges and `keep_firing_for`.
	resolveTime = 11 * time.Minute
)

// scrape has the values of one subscription's series on all nodes.
type scrape map[string]float64

// value returns the highest value of a metric's series that contain the label.
func (s scrape) value(metric, label string) (highest float64) {
	for series, value := range s {
		if strings.HasPrefix(series, "tapedeck_subscription_"+metric+"{") && strings.Contains(series, label) {
			highest = max(highest, value)
		}
	}
	return highest
}

// expectation is what the alert rules must make of a subscription's metrics.
type expectation struct {
	alert string // empty: none may fire
	// held is the index of the scrape that is repeated to extend the incident, and last that of its final scrape.
	held, last int
}

// monitor scrapes the nodes as Prometheus would, and notes the elections of coordinators.
type monitor struct {
	*site
	rules string // the path of alerts.yml
	stop  func()

	mu           sync.Mutex
	scrapes      []map[string]scrape // by subscription
	expectations map[string]expectation
	terms        int
	electedAt    time.Time
}

func startMonitor(t *testing.T, s *site) *monitor {
	m := &monitor{site: s, rules: filepath.Join(root, "deploy/monitoring/alerts.yml"),
		expectations: map[string]expectation{}}
	rules := string(must(os.ReadFile(m.rules))(t))
	m.stop = every(t, scrapeInterval, func() {
		m.scrapeNodes(t, rules)
		m.noteElections(t.Context())
	})
	return m
}

var sampleLine = regexp.MustCompile(`(?m)^(tapedeck_subscription_\w+)\{(.*\bsubscription="([^"]+)".*)\} (\S+)$`)

// scrapeNodes records the subscriptions' metrics that the rules use.
func (m *monitor) scrapeNodes(t *testing.T, rules string) {
	all := map[string]scrape{}
	for _, n := range m.cluster.Nodes {
		text, err := m.admin.Metrics(t.Context(), n.Address)
		if err != nil {
			t.Logf("scrape %s: %v", n.ID, err) // its series become stale, as in Prometheus
		}
		for _, match := range sampleLine.FindAllStringSubmatch(text, -1) {
			name, labels, ref := match[1], match[2], match[3]
			if !strings.Contains(rules, name) {
				continue
			}
			value, err := strconv.ParseFloat(match[4], 64)
			if err != nil {
				t.Errorf("%s: %v", match[0], err)
			}
			if all[ref] == nil {
				all[ref] = scrape{}
			}
			all[ref][fmt.Sprintf(`%s{job="tapedeck",instance=%q,%s}`, name, n.Address, labels)] = value
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.scrapes = append(m.scrapes, all)
}

func (m *monitor) noteElections(ctx context.Context) {
	terms, err := m.coordinatorTerms(ctx)
	if err != nil {
		return // the next scrape sees the new terms
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if terms > m.terms {
		m.terms = terms
		m.electedAt = time.Now()
	}
}

// deadline allows for the guide's "After a failover of the subscription's coordinator, running times and rates are
// measured anew". Endless elections do not postpone it forever.
func (m *monitor) deadline(onset time.Time, stated time.Duration) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	restart := min(max(m.electedAt.Sub(onset), 0), patience)
	return onset.Add(restart + stated + slack)
}

// latest returns a subscription's last scrape, and its index.
func (m *monitor) latest(ref string) (scrape, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.scrapes) == 0 {
		return nil, -1
	}
	return m.scrapes[len(m.scrapes)-1][ref], len(m.scrapes) - 1
}

func (m *monitor) expect(ref string, e expectation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expectations[ref] = e
}

// timeline returns a subscription's recorded scrapes. It repeats the held one, and then the last up to the length.
func (m *monitor) timeline(ref string, e expectation, length int) (timeline []scrape) {
	for _, all := range m.scrapes[:e.held+1] {
		timeline = append(timeline, all[ref])
	}
	for range longestFor / scrapeInterval {
		timeline = append(timeline, timeline[len(timeline)-1])
	}
	for i := e.held + 1; len(timeline) < length; i++ {
		timeline = append(timeline, m.scrapes[min(i, e.last)][ref])
	}
	return timeline
}

type object = map[string]any

// inputSeries converts a timeline to promtool's notation.
func inputSeries(timeline []scrape) (input []object) {
	all := scrape{}
	for _, s := range timeline {
		maps.Copy(all, s)
	}
	for series := range all {
		values := make([]string, len(timeline))
		wasPresent := false
		for i, s := range timeline {
			value, isPresent := s[series]
			switch {
			case isPresent:
				values[i] = strconv.FormatFloat(value, 'f', -1, 64)
			case wasPresent:
				values[i] = "stale"
			default:
				values[i] = "_"
			}
			wasPresent = isPresent
		}
		input = append(input, object{"series": series, "values": strings.Join(values, " ")})
	}
	return input
}

// checkAlerts has promtool check that each subscription fires only its alert, and that this resolves.
func (m *monitor) checkAlerts(t *testing.T) {
	m.stop()
	length := len(m.scrapes) + int((longestFor+resolveTime)/scrapeInterval)
	end := fmt.Sprintf("%ds", (length-1)*int(scrapeInterval.Seconds()))
	names := strings.Join([]string{alertStuck, alertFailing, alertBehind, alertDeadLetters, alertPaused}, "|")
	var input, checks []object
	for ref, e := range m.expectations {
		input = append(input, inputSeries(m.timeline(ref, e, length))...)
		selector := fmt.Sprintf(`subscription=%q,alertname=~%q`, ref, names)
		var fired []object
		if e.alert != "" {
			fired = append(fired, object{"labels": fmt.Sprintf(`{alertname=%q}`, e.alert), "value": 1})
		}
		if e.alert == alertFailing {
			// The first dead letters come before their share is an alarm.
			selector += fmt.Sprintf(",alertname!=%q", alertDeadLetters)
		}
		everFired := fmt.Sprintf(`max by (alertname) (max_over_time(ALERTS{alertstate="firing",%s}[%s]))`, selector, end)
		checks = append(checks,
			object{"expr": everFired, "eval_time": end, "exp_samples": fired},
			object{"expr": "ALERTS{" + selector + "}", "eval_time": end, "exp_samples": []object{}})
	}
	test := object{"interval": scrapeInterval.String(), "input_series": input, "promql_expr_test": checks}
	file := filepath.Join(t.TempDir(), "tests.yml")
	content := object{"rule_files": []string{m.rules}, "evaluation_interval": "15s", "tests": []object{test}}
	check(t, os.WriteFile(file, must(yaml.Marshal(content))(t), 0o600))

	tools := filepath.SplitList(string(must(exec.Command("sh", root+"/deploy/testdata/setup-integration.sh").Output())(t)))
	promtool := exec.CommandContext(t.Context(), filepath.Join(tools[0], "promtool"), "test", "rules", file)
	if out, err := promtool.CombinedOutput(); err != nil {
		t.Fatalf("promtool: %v\n%s", err, out)
	}
	t.Logf("promtool has checked %d subscriptions, with %d series from %d scrapes", len(m.expectations), len(input),
		len(m.scrapes))
}
