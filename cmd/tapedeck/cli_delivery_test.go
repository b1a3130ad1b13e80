package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// failOnce nacks the next message of orders/mail, if there is one.
func (s shell) failOnce() {
	var pulled struct {
		Generation string
		Messages   []struct{ Offset string }
	}
	s.post("Pull", `{"subscription":"orders/mail","member":"worker-7","maxMessages":1,"wait":"1s"}`, &pulled)
	for _, m := range pulled.Messages {
		s.post("Nack", fmt.Sprintf(`{"subscription":"orders/mail","member":"worker-7","generation":%q,`+
			`"offsets":[{"offsets":[%q]}],"error":"zip code is missing"}`, pulled.Generation, m.Offset), &struct{}{})
	}
}

// hasMetrics expects patterns to match the ends of lines in the node's metrics.
func (s shell) hasMetrics(patterns ...string) {
	s.t.Helper()
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.server+"/metrics", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body) // the patterns fail if it is incomplete
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern + `\n`).Match(text) {
			s.t.Errorf("no metric matches %s", pattern)
		}
	}
}

func startWithOrders(t *testing.T) shell {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "topic create dead --replicas 1")
	s.ok("bad\ngood\n", "pub orders")
	return s
}

func TestAStuckMessageIsNamedAndSkipped(t *testing.T) {
	s := startWithOrders(t)
	s.ok("", "subscription create orders/mail --max-attempts 1000 --dead-letter-topic dead --max-backoff 200ms "+
		"--stuck-after 1s --circuit-breaker")
	for end := time.Now().Add(time.Minute); !strings.Contains(s.ok("", "subscription list"), "stuck (ALARM)"); {
		if s.failOnce(); time.Now().After(end) {
			t.Fatal(s.ok("", "subscription get orders/mail"))
		}
	}
	out := s.ok("", "subscription get orders/mail", "on worker-7, last error: zip code is missing.",
		"It is not known whether the message", "on, closed; up to 10 dead letters", "127.0.0.1:", "Go-http-client")
	if !strings.HasPrefix(out, "diagnosis  stuck (ALARM): Partition 0 is stuck") || strings.Count(out, "(ALARM)") != 3 {
		t.Errorf("the top, the partition and the member must show the alarm:\n%s", out)
	}
	s.ok("", "subscription list", "alarm  stuck (ALARM): Partition 0 is stuck at offset 0")
	s.ok("", "subscription list --json", `"circuitBreaker":true`,
		`"diagnosis":{"cause":"DIAGNOSIS_CAUSE_STUCK","alarm":true`)
	s.hasMetrics(`subscription_diagnosis{cause="stuck",.*"orders/mail"} 1`, `subscription_alarm{cause="stuck",.*} 1`,
		`subscription_breaker_open{.*} 0`, `subscription_dead_letters_total{.*} 0`)

	s.fails("subscription skip orders/mail 0/9", "no message at offset 9")
	s.fails("subscription skip orders/mail dead/0@0", `not in "orders"`)
	s.ok("", "subscription skip orders/mail 0/0", "message 0/0 of orders/mail moved to dead")
	s.ok("", "dlq list dead", "orders/0@0", "skipped by an operator")
	s.fails("subscription skip orders/mail 0/0", "already acknowledged")
	s.ok("", "subscription skip orders/mail 0/1 --discard --json", `"deadLetterTopic":""`)
	s.ok("", "subscription get orders/mail", "diagnosis  ok: No message is waiting")
	s.hasMetrics(`subscription_alarm{cause="ok",.*} 0`, `subscription_dead_letters_total{.*} 1`,
		`tapedeck_dead_letters_total{cause="skipped",.*} 1`, `tapedeck_dead_letters_total{cause="circuit-breaker",.*} 0`)
	s.ok("", "dlq redrive dead", "sent 1 message back")
}

func TestSkipThrough(t *testing.T) {
	s := startWithOrders(t)
	s.ok("", "subscription create orders/mail --max-attempts 5 --dead-letter-topic dead")
	s.ok(strings.Repeat("bad\n", 10_000), "pub orders")
	s.fails("subscription skip orders/mail 0/5 --through 4", "ends at offset 4, before its first offset 5")
	s.fails("subscription skip orders/mail 0/5 --through 10002", "no message at offset 10002")
	s.fails("subscription skip orders/mail 0/0 --through 10000", "10001 offsets; skip at most 10000")
	s.ok("", "subscription skip orders/mail 0/1 --discard")
	s.ok("", "subscription skip orders/mail 0/0 --through 3", "3 of the messages 0/0 through 3 of orders/mail moved")
	s.ok("", "dlq list dead", "orders/0@0", "orders/0@2", "orders/0@3")
	s.ok("", "subscription skip orders/mail 0/2 --through 10001 --discard --json", `"skipped":9998`)
	s.ok("", "subscription get orders/mail", "diagnosis  ok: No message is waiting")
}

func TestSkipLeavesOutWhatTheFilterExcludes(t *testing.T) {
	s := startWithOrders(t)
	s.ok("", "subscription create orders/mail --max-attempts 5 --dead-letter-topic dead --filter has(attributes.mine)")
	s.ok("wanted\n", "pub orders --attribute mine=yes")
	s.ok("secret\n", "pub orders")
	s.fails("subscription skip orders/mail 0/3", "the filter excludes it")
	s.ok("", "subscription skip orders/mail 0/0 --through 3", "1 of the messages 0/0 through 3 of orders/mail moved")
	if letters := s.messages("dead"); len(letters) != 1 {
		t.Errorf("the dead letters are %+v", letters)
	}
}

func TestAnUnusedSubscriptionHasMetrics(t *testing.T) {
	s := startWithOrders(t)
	s.ok("", "subscription create orders/mail")
	s.hasMetrics(`subscription_diagnosis{cause="no_consumer",.*"orders/mail"} 1`, `subscription_lag{.*} [12]`)
}

func TestPauseAndResume(t *testing.T) {
	s := startWithOrders(t)
	s.ok("", "subscription create orders/mail")
	s.fails("subscription skip orders/mail 0/0", "add --discard")
	s.fails("subscription pause orders/mail --for 0", "--for must be positive")
	s.fails("subscription pause orders/mail --for 31d", "--for is 31d")
	s.ok("", "subscription pause orders/mail --for 30m", "is paused for 30m")
	s.ok("", "subscription list", "paused: Delivery was paused", "resumes in")
	s.ok("", "subscription pause orders/mail", "stays paused")
	s.ok("", "subscription get orders/mail", "until it is resumed")
	s.hasMetrics(`subscription_paused_seconds{.*} .*[1-9].*`, `subscription_alarm{cause="paused",.*} 0`)
	s.fails("sub orders/mail --wait 10ms", "it is paused", "tapedeck subscription resume orders/mail")
	s.ok("", "subscription resume orders/mail", "resumed")
	s.ok("", "subscription resume orders/mail", "was not paused")
	s.ok("", "sub orders/mail --max 2", "bad", "good")
}

func TestAttemptsWithoutABreakerGetAWarning(t *testing.T) {
	s := startWithOrders(t)
	quiet := func(args string, wants ...string) {
		t.Helper()
		if out := s.ok("", args, wants...); strings.Contains(out, "outage") {
			t.Errorf("%s: %s", args, out)
		}
	}
	const create = "subscription create orders/mail --max-attempts 5 --dead-letter-topic dead"
	const warning = "can make dead letters of all messages"
	s.ok("", create+" --circuit-breaker=false", warning, "--circuit-breaker")
	quiet("subscription update orders/mail --stuck-after 1h", "stuck-after: 5m -> 1h")
	s.fails("subscription update orders/mail --stuck-after 8d", "--stuck-after")
	quiet("subscription update orders/mail --max-backlog-wait 26h", "max-backlog-wait: none -> 1d2h")
	s.fails("subscription update orders/mail --max-backlog-wait 400d", "--max-backlog-wait")
	quiet("subscription update orders/mail --max-backlog-wait 0", "max-backlog-wait: 1d2h -> none")
	quiet("subscription update orders/mail --stuck-after 0", "stuck-after: 1h -> 5m")
	quiet("subscription update orders/mail --circuit-breaker", "circuit-breaker: off -> on")
	quiet(create)
	s.fails(create+" --circuit-breaker=false", "is on, not off")
	s.ok("", "subscription update orders/mail --circuit-breaker=false", "circuit-breaker: on -> off", warning)
	quiet("subscription create orders/ship --max-attempts 5 --dead-letter-topic dead")
	quiet("subscription update orders/mail --max-attempts 0")
}

func TestTheDiagnosisNamesOnlyCommandsThatExist(t *testing.T) {
	t.Parallel()
	s := shell{t, "127.0.0.1:1"} // help makes no request
	flags := s.ok("", "subscription update --help") + s.ok("", "subscription skip --help") +
		s.ok("", "subscription pause --help") + s.ok("", "subscription create --help") +
		s.ok("", "topic update --help") + s.ok("", "quota set --help")
	files, _ := filepath.Glob("../../core/diagnosis/*.go")
	named := 0
	for _, name := range files {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range regexp.MustCompile(`tapedeck ([a-z]+ [a-z]+)`).FindAllSubmatch(source, -1) {
			s.ok("", string(command[1])+" --help", "Usage: "+string(command[0]))
			named++
		}
		for _, flag := range regexp.MustCompile(`--[a-z][a-z-]+`).FindAllString(string(source), -1) {
			if !strings.Contains(flags, flag) {
				t.Errorf("%s names the unknown flag %s", name, flag)
			}
		}
	}
	if named == 0 {
		t.Error("the diagnosis names no command")
	}
}
