//go:build linux

package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appexec"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

func expectExec(t *testing.T, args []string, exit int, texts ...string) {
	t.Helper()
	var printed strings.Builder
	out := &output{Writer: &printed, stderr: &printed}
	ctx, err := newParser(new(cli)).Parse(append([]string{"exec", "--out", t.TempDir()}, args...))
	if err == nil {
		err = ctx.Run(out)
	}
	if err != nil {
		out.exit = usageExit
		printed.WriteString(err.Error())
	}
	for _, text := range texts {
		if out.exit != exit || !strings.Contains(printed.String(), text) {
			t.Fatalf("%q: want exit code %d and %q, got %d:\n%s", args, exit, text, out.exit, &printed)
		}
	}
}

func TestExecRefusesBadInput(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--workers 0 -- true":                                  "must be positive",
		"--topic a:x -- true":                                  "not of the form",
		"--subscription a -- true":                             "not of the form",
		"--subscription a/b -- true":                           `--subscription "b" of topic "a"`,
		"--topic projects/p/queues/q -- true":                  "does not have the form",
		"--subscription projects/p/subscriptions/mail -- true": "names no topic",
		"--junit /dev/null/report.xml -- true":                 "--junit: ",
		"--faults flood -- true":                               `unknown fault "flood"`,
		"--name a -- true":                                     "1 names for 0 services",
		"--app true --name ../a -- true":                       "invalid name",
		"--app true --app true --name app2 -- true":            `"app2" is in use`,
		"-- ./missing":                                         "no such file",
		"--app ./missing -- sleep 60":                          "--app cannot start",
		"--replay missing.faults -- cat":                       "no such file",
	} {
		expectExec(t, strings.Fields(args), usageExit, want)
	}
}

func TestExecVerdicts(t *testing.T) {
	t.Parallel()
	expectExec(t, []string{"--seeds=1", "--", "true"}, sim.Undecided, "no process connected")
	expectExec(t, []string{"--first", "--", "sh", "-c", "echo wrong total; exit 3"}, sim.SafetyBroken,
		"seed 1 command failed: ", "exit status 3", "wrong total", "exec-seed-1.faults", "1 failed: command failed")
}

func TestExecNamesTheLogsOfItsProcesses(t *testing.T) {
	t.Parallel()
	expectExec(t, []string{"--seeds=1", "--app", "echo Traceback; seq 40; exit 2", "--fail-on-exit",
		"--stream-logs", "--", "sh", "-c", `until grep -q status "$TAPEDECK_SIM_DIR/../app1.log"; do sleep 0.1; done`},
		sim.SafetyBroken, "seed 1 service exited: app1 ended by itself: exit status 2",
		"without a fault, first with exit status 2, after this output:\n    Traceback\n", "seed 1 app1 | Traceback\n",
		"/app1.log\n", "/test.log\n", "note      a seed fixes the faults")
}

func TestExecKeepsItsAddressesFromProxies(t *testing.T) {
	t.Setenv("no_proxy", "")
	for given, want := range map[string]string{"": "127.0.0.1", "shop.test": "shop.test,127.0.0.1", "*": "*"} {
		t.Setenv("NO_PROXY", given)
		expectExec(t, []string{"--seeds=1", "--", "sh", "-c", `echo "<$no_proxy> <$NO_PROXY>"`},
			sim.Undecided, "<"+want+"> <"+want+">")
	}
}

func TestExecNamesTheMissingDashes(t *testing.T) {
	for line, wantsHint := range map[string]bool{"exec pytest -q": true, "exec --sedes 1 pytest": false} {
		args := strings.Fields(line)
		_, err := newParser(new(cli)).Parse(args)
		if text := explainParseError(err, args).Error(); strings.Contains(text, "put -- before") != wantsHint {
			t.Errorf("%s: %s", line, text)
		}
	}
}

func TestExecKeepsTheOutputOfAnInterruptedRun(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	options := appexec.Options{Command: []string{"sh", "-c", `printf 'stuck\033[2J\n'; sleep 600`},
		FaultInterval: time.Second, Timeout: time.Minute, Stream: func(uint64, string, string) { interrupt() }}
	dir := t.TempDir()
	result, err := appexec.Run(ctx, options, appreplay.Request{Files: dir})
	if err != nil || result.Verdict != appreplay.Interrupted || !strings.Contains(result.Output, `stuck\x1b[2J`) {
		t.Errorf("got %q, %v:\n%s", result.Verdict, err, result.Output)
	}
	if log, err := os.ReadFile(filepath.Join(dir, "test.log")); !strings.HasPrefix(string(log), "stuck") {
		t.Errorf("the log has %q: %v", log, err)
	}
}

func TestExecEndsAllProcesses(t *testing.T) {
	t.Parallel()
	pids := filepath.Join(t.TempDir(), "pids")
	script := "sleep 600 & echo $! >>" + pids + "; wait"
	expectExec(t, []string{"--seeds=1", "--manual-faults", "--timeout=5s", "--app", script, "--", "sh", "-c", script},
		sim.LivenessBroken, "did not finish within 5s")
	text, err := os.ReadFile(pids)
	if err != nil || len(strings.Fields(string(text))) != 2 {
		t.Fatalf("the processes are %q: %v", text, err)
	}
	for pid := range strings.FieldsSeq(string(text)) {
		// A killed process has no command line, even before its parent has reaped it.
		for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			if commandLine, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(commandLine) == 0 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("process %s still runs", pid)
			}
		}
	}
}

func TestExecControl(t *testing.T) {
	t.Parallel()
	expectExec(t, []string{"--seeds=1", "--manual-faults", "--fault-interval=1ms", "--topic=t", "--subscription=t/s",
		"--topic=projects/shop/topics/orders", "--subscription=projects/shop/subscriptions/mail",
		"--", os.Args[0], "-test.run=^TestExecCommandOfControl$"},
		sim.Passed, "seed 1 passed: ", " published and 0 delivered under", "connection reset: n", "heal", "durable ok")
}

// TestExecCommandOfControl is the test command of TestExecControl.
func TestExecCommandOfControl(t *testing.T) {
	base := os.Getenv("TAPEDECK_SIM_CONTROL")
	if base == "" {
		t.Skip("TestExecControl runs it")
	}
	var origin, content string
	post := func(path string, status int, text string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+path, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Origin", origin)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		err = errors.Join(err, response.Body.Close())
		if err != nil || response.StatusCode != status || !strings.Contains(string(body), text) {
			t.Errorf("%s: got %d %s (%v), want %d %s", path, response.StatusCode, body, err, status, text)
		}
	}
	post("/wait?subscription=t/s", http.StatusOK, "")
	cl, err := client.New(client.Config{Addresses: strings.Split(os.Getenv("TAPEDECK_SERVER"), ",")})
	if err != nil {
		t.Fatal(err)
	}
	producer, err := cl.NewProducer(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := producer.Publish(t.Context(), &client.Message{Payload: []byte("lamp")}); err != nil {
		t.Fatal(err)
	}
	post("/wait?subscription=t/s&timeout=1s", http.StatusGatewayTimeout, "not finished")
	post("/wait?subscription=t/missing", http.StatusBadRequest, "missing")
	post("/wait?subscription=projects/shop/subscriptions/mail", http.StatusOK, "")
	post("/wait?subscription=projects/shop/topics/orders/mail", http.StatusOK, "")
	post("/wait?subscription=projects/shop/subscriptions/missing", http.StatusBadRequest, "no subscription")
	post("/explain?topic=projects/shop/topics/orders&payload=lamp", http.StatusOK, "")
	post("/explain?topic=%1b[2J&payload=lamp", http.StatusBadRequest, `no topic "\x1b[2J"`)
	origin = "http://127.0.0.1.example"
	post("/faults/start", http.StatusForbidden, "web pages")
	origin = ""
	content = `{"kind": "node crash"}`
	post("/faults/start", http.StatusBadRequest, "not a form")
	content = "{}"
	post("/wait?subscription=projects/shop/subscriptions/mail", http.StatusOK, "")
	content = ""
	post("/wait?group=g", http.StatusBadRequest, "give either")
	post("/wait?sub=t/s", http.StatusBadRequest, "unknown parameter")
	post("/kill?name=mailer", http.StatusBadRequest, `unknown program "mailer"`)
	post("/isolate", http.StatusBadRequest, "unknown node or program")
	post("/faults/start?kind=crash+after+ack", http.StatusBadRequest, "needs --app")
	post("/faults/start?kind=connection+reset", http.StatusOK, "")
	post("/faults/start", http.StatusBadRequest, "already running")
	post("/wait?subscription=t/s&timeout=500ms", http.StatusGatewayTimeout, "not finished")
	if _, err := producer.Publish(t.Context(), &client.Message{Payload: []byte("desk")}); err != nil {
		t.Fatal(err)
	}
	post("/faults/heal", http.StatusOK, "")
}
