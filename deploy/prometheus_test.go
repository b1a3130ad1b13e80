//go:build integration

package deploy_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

type prometheus struct{ *server }

// startPrometheus uses the shipped rules unchanged, and the shipped configuration with other ports and intervals.
func startPrometheus(t *testing.T, dir string, nodes []*server) prometheus {
	check(t, os.CopyFS(dir+"/monitoring", os.DirFS("monitoring")))
	config := strings.ReplaceAll(readFile(t, "monitoring/prometheus.yml"), "15s", "3s")
	for i, n := range nodes {
		config = strings.ReplaceAll(config, fmt.Sprint("127.0.0.1:", 7070+i), n.address)
	}
	check(t, os.WriteFile(dir+"/monitoring/prometheus.yml", []byte(config), 0o600))
	s := &server{shell: shell{t: t, dir: dir}, address: freeAddress(t)}
	s.args = []string{"prometheus", "--config.file=monitoring/prometheus.yml", "--storage.tsdb.path=tsdb",
		"--web.listen-address=" + s.address}
	s.start()
	return prometheus{s}
}

// hasData fails unless the query returns a number.
func (p prometheus) hasData(query string) error {
	body, err := get(http.DefaultClient, "http://"+p.address+"/api/v1/query?query="+url.QueryEscape(query), http.StatusOK)
	if err != nil {
		return err
	}
	type sample struct{ Value [2]any }
	var response struct{ Data struct{ Result []sample } }
	check(p.t, json.Unmarshal(body, &response))
	if !slices.ContainsFunc(response.Data.Result, func(s sample) bool { return s.Value[1] != "NaN" }) {
		return fmt.Errorf("no data for %s", query)
	}
	return nil
}

func (p prometheus) await(queries ...string) {
	p.t.Helper()
	for _, query := range queries {
		eventually(p.t, func() error { return p.hasData(query) })
	}
}

func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	check(t, json.Unmarshal([]byte(readFile(t, "monitoring/dashboard.json")), &dashboard))
	labelValues := regexp.MustCompile(`^label_values\((.*), \w+\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			queries = append(queries, labelValues.ReplaceAllString(v.Query, "$1"))
		}
	}
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	t.Logf("%d dashboard queries", len(queries))
	return replaceAll(queries, "$job", "tapedeck", "$node", ".*", "$__rate_interval", "5m")
}

// createGroups creates the consumer group g and the share group workers.
func createGroups(t *testing.T, dir, address string) error {
	socket, err := tls.Dial("tcp", address, anonymousClient(t, dir).Transport.(*http.Transport).TLSClientConfig)
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }()
	conn := kafkatest.Conn{Conn: socket}
	if _, err := conn.Login("PLAIN", strings.TrimSpace(readFile(t, dir+"/secrets/admin.token"))); err != nil {
		return err
	}
	resp, err := conn.Call(kafkatest.Commit("g", "single", 0, 0))
	if err == nil && resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		return fmt.Errorf("commit: %+v", resp)
	}
	if err != nil {
		return err
	}
	resp, err = conn.Call(kafkatest.ShareJoin("workers", "a", "single"))
	if err == nil && resp.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode != 0 {
		return fmt.Errorf("join: %+v", resp)
	}
	return err
}

func TestIntegrationPrometheus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nodes := startCompose(t, dir, "TAPEDECK_OBJECT_STORE=file://"+t.TempDir(), "TAPEDECK_PUSH_ALLOW=loopback")
	kafkaAddress := freeAddress(t)
	nodes[0].stop(syscall.SIGTERM)
	nodes[0].env = append(nodes[0].env, "TAPEDECK_KAFKA_LISTEN="+kafkaAddress)
	nodes[0].start()
	awaitStatus(t, anonymousClient(t, dir), "https://"+nodes[0].address+"/readyz", http.StatusOK)
	awaitStatus(t, anonymousClient(t, dir), "https://"+nodes[0].address+"/metrics", http.StatusUnauthorized)
	p := startPrometheus(t, dir, nodes)
	admin := adminShell(t, dir, nodes[0].address)
	admin.run(`tapedeck topic create orders --partitions 12; tapedeck topic create single --partitions 3 --replicas 1
		tapedeck subscription create orders/mail; seq 500 | tapedeck pub orders --no-direct; tapedeck sub orders/mail`)
	// The push metrics exist per subscription. Its topic stays empty, so nothing is posted.
	admin.run("tapedeck subscription create single/hook --mode shared --push-url https://" + nodes[0].address)
	eventually(t, func() error { return createGroups(t, dir, kafkaAddress) })
	p.await(`tapedeck_consumer_group_lag{group="g", topic="single"} == 0`,
		`sum(tapedeck_topic_published_messages_total{topic="orders"}) == 500`,
		`sum(tapedeck_topic_read_bytes_total) >= sum(tapedeck_topic_published_bytes_total) > 0`)
	for _, query := range dashboardQueries(t) {
		eventually(t, func() error {
			err := p.hasData(query)
			if err != nil { // a latency quantile needs requests after the first scrape of their node
				admin.run("seq 10 | tapedeck pub orders --no-direct")
			}
			return err
		})
	}
	admin.run(`tapedeck topic create state --cleanup compact --max-compaction-lag 1s
		seq 7 | tapedeck pub state --key k`)
	p.await(`tapedeck_compacted_bytes{topic="state"} > 0`, `tapedeck_compaction_backlog_bytes{topic="state"} == 0`,
		`sum(tapedeck_topic_published_messages_total{topic=~"state.*"}) == 7`)
	admin.run("tapedeck subscription create single/retried --max-attempts 5 --dead-letter-topic orders")
	// These metrics are absent until retention deletes an unhandled message, or something is about to expire.
	needsIncident := func(name string) bool {
		return slices.Contains([]string{"tapedeck_consumer_group_recent_loss",
			"tapedeck_dead_letter_topic_last_loss_age_seconds", "tapedeck_expires_in_seconds"}, name)
	}
	for _, rule := range alertRules(t) {
		p.await(slices.DeleteFunc(metricName.FindAllString(rule.Expr, -1), needsIncident)...)
	}
	// Other programs write to this disk, so its trend and its use are arbitrary.
	const quiet = `absent(ALERTS{alertname!="TapedeckDiskFillingUp", limit!~"disk_.*"})`
	admin.run("seq 10 | tapedeck pub orders --no-direct")
	p.await(quiet, "tapedeck_subscription_retention_used_ratio > 0")
	admin.run("tapedeck sub orders/mail") // a backlog without a consumer is an alarm after a minute

	nodes[2].stop(syscall.SIGKILL)
	p.await("sum(tapedeck_partitions_under_replicated) == 15", "sum(tapedeck_partitions_leaderless) == 1",
		`ALERTS{alertname="TapedeckPartitionsUnderReplicated"}`,
		`ALERTS{alertstate="firing", alertname="TapedeckNodeDown", instance="`+nodes[2].address+`"}`,
		`ALERTS{alertstate="firing", alertname="TapedeckPeerUnreachable", peer="n3"}`,
		`ALERTS{alertstate="firing", alertname="TapedeckPartitionsLeaderless"}`)
	nodes[2].start()
	// The alert for the subscriptions that were blocked stays pending for two minutes after their alarms have ended.
	p.await("max(tapedeck_subscription_alarm) == 0",
		`absent(ALERTS{alertname!~"TapedeckDiskFillingUp|TapedeckSubscriptionFallingBehind", limit!~"disk_.*"})`)
	for _, line := range []string{`INFO msg="topic created" node=n1 name=orders`, `INFO msg="leadership gained"`,
		`WARN msg="peer is unreachable" node=n1 peer=n3`, `ERROR msg="raft groups have no leader"`,
		`INFO msg="peer is reachable again"`} {
		if !strings.Contains(readFile(t, nodes[0].log), line) {
			t.Errorf("n1 did not log %s", line)
		}
	}
}

// Each rule sees a healthy and a faulty cluster side by side, and must fire only for the second.
func TestIntegrationAlertRules(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	var cases map[string][][3]string
	check(t, yaml.Unmarshal([]byte(readFile(t, "testdata/alerts.yml")), &cases))
	var tests []object
	for _, rule := range alertRules(t) {
		if cases[rule.Alert] == nil {
			t.Errorf("%s has no case", rule.Alert)
		}
	}
	for title, all := range cases {
		alert, _, _ := strings.Cut(title, "/")
		var input []object
		for _, series := range all {
			name, labels, _ := strings.Cut(strings.TrimSuffix(series[0], "}"), "{")
			for i, job := range []string{"tapedeck-healthy", "tapedeck-faulty"} {
				input = append(input, object{"series": fmt.Sprintf("%s{job=%q,%s}", name, job, labels), "values": series[i+1]})
			}
		}
		tests = append(tests, object{"name": title, "interval": "1m", "input_series": input, "promql_expr_test": []object{{
			"expr":      fmt.Sprintf(`count by (job, alertstate) (ALERTS{alertname=%q})`, alert),
			"eval_time": "3h", "exp_samples": []object{{"labels": `{job="tapedeck-faulty",alertstate="firing"}`, "value": 1}},
		}}})
	}
	file, err := yaml.Marshal(object{"rule_files": []string{"alerts.yml"}, "evaluation_interval": "5m", "tests": tests})
	check(t, err)
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("monitoring")))
	check(t, os.WriteFile(dir+"/tests.yml", file, 0o600))
	shell{t: t, dir: dir}.run("promtool check rules alerts.yml; promtool test rules tests.yml")
}
