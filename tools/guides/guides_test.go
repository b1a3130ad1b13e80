//go:build integration

package guides

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// reader follows one guide with a new cluster.
type reader struct {
	t             *testing.T
	page          string // with the cluster's addresses
	server, kafka string
}

// follow starts tapedeck dev on free ports, and reads a guide.
func follow(t *testing.T, guide string) *reader {
	t.Parallel()
	dev := exec.CommandContext(t.Context(), "../../bin/tapedeck", "dev", "--pubsub",
		"--listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0")
	dev.Cancel = func() error { return dev.Process.Signal(syscall.SIGTERM) }
	dev.WaitDelay = 30 * time.Second
	output := must(dev.StdoutPipe())
	dev.Stderr = dev.Stdout
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dev.Wait() })

	r := &reader{t: t}
	lines := bufio.NewScanner(output)
	for r.server == "" || r.kafka == "" {
		if !lines.Scan() {
			t.Fatal("tapedeck dev ended before it printed its addresses")
		}
		if address, ok := strings.CutPrefix(lines.Text(), "ready http://"); ok {
			r.server = address
		}
		if address, ok := strings.CutPrefix(lines.Text(), "kafka: "); ok {
			r.kafka = address
		}
	}
	go func() { _, _ = io.Copy(io.Discard, output) }()
	r.page = strings.NewReplacer("127.0.0.1:7070", r.server, "127.0.0.1:9092", r.kafka).Replace(readGuide(guide))
	return r
}

func readGuide(name string) string {
	return string(must(os.ReadFile("../../docs/guides/" + name + ".md")))
}

// example returns the page's first code block in a language that does more than start the cluster.
func (r *reader) example(language string) string {
	startsCluster := regexp.MustCompile(`(?m)^tapedeck dev.*\n`)
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(r.page, -1) {
		if code := startsCluster.ReplaceAllString(block[1], ""); code != "" {
			return code
		}
	}
	r.t.Fatalf("the guide has no %s example", language)
	return ""
}

// run runs a script whose commands must all succeed, and checks that its output has each of the texts.
func (r *reader) run(script string, wants ...string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute) // the first run downloads the clients
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c",
		`curl() { command curl --silent --show-error --fail-with-body "$@"; }`+"\n"+script)
	cmd.Dir, cmd.WaitDelay = r.t.TempDir(), time.Second
	path := must(filepath.Abs("../../bin")) + ":" + os.Getenv("PATH")
	cmd.Env = append(os.Environ(), "TAPEDECK_SERVER="+r.server, "PATH="+path)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	for _, want := range wants {
		if !strings.Contains(string(out), want) {
			r.t.Errorf("%s: no %q in:\n%s", script, want, out)
		}
	}
}

func TestIntegrationTopics(t *testing.T) {
	r := follow(t, "topics")
	r.run(r.example("sh"), "published 2 messages", "4 -> 8")
}

func TestIntegrationDeadLetters(t *testing.T) {
	r := follow(t, "failing-consumers")
	r.run("tapedeck topic create orders")
	r.run(r.example("sh"))
	r.run("tapedeck subscription get orders/ship", "orders.dead")
}

func TestIntegrationScheduled(t *testing.T) {
	r := follow(t, "topics")
	r.run(r.block("Scheduled messages", "sh"), "open the shop", "canceled 1 ")
}

func TestIntegrationPush(t *testing.T) {
	r := follow(t, "push")
	signatures := make(chan string, 100)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		signatures <- request.Header.Get("Webhook-Signature")
	}))
	defer endpoint.Close()
	r.run("tapedeck topic create orders")
	r.run("URL=" + endpoint.URL + "\n" + r.example("sh"))
	select {
	case signature := <-signatures:
		if signature == "" {
			t.Error("the request is not signed")
		}
	case <-time.After(time.Minute):
		t.Error("the endpoint got no request")
	}
}

func TestIntegrationPubsub(t *testing.T) {
	r := follow(t, "pubsub")
	r.run(r.example("sh"), "aGVsbG8=", "hello")
}

// The guide's pytest runs for three seconds here, so a fault file replaces the seeds.
func TestIntegrationExec(t *testing.T) {
	t.Parallel()
	r := &reader{t: t, page: readGuide("testing")}
	_, r.page, _ = strings.Cut(r.page, "## Any language\n")
	test := strings.Replace(r.example("python"), "SECONDS = 90", "SECONDS = 3", 1)
	command := strings.NewReplacer("--seeds 1..5", "--replay kill.faults --junit report.xml --out .",
		"pytest confluent-kafka", "-q --no-compile pytest==9.2.0 confluent-kafka==2.16.2").Replace(r.example("sh"))
	r.run(`python3 -m venv venv && PATH=$PWD/venv/bin:$PATH
cp '`+must(filepath.Abs("../kafkaclients/testdata/billing/service.py"))+`' .
printf 'test exec\nseed 1\nfault "crash after ack" for=1h\n' >kill.faults
cat >test_billing.py <<'EOF'
`+test+"EOF\n"+strings.TrimSpace(command)+" || echo exit code $?\ncat report.xml",
		"exit code 10", "command failed: ", "was charged 0 times", "crash after ack: app1 is killed",
		"committed it before the work was done", `<failure type="command failed"`)
}

func TestIntegrationKafka(t *testing.T) {
	r := follow(t, "kafka")
	r.run(r.example("sh"), "chair")
	testdata := must(filepath.Abs("../kafkaclients/testdata"))
	python := r.save("example.py", r.example("python"))
	r.run("sh '"+testdata+"/run.sh' python "+must(filepath.Rel(testdata, python)), "ada lamp")
	r.run("sh '"+testdata+"/run.sh' java "+r.save("Example.java", r.example("java")), "bob desk")
	r.run("tapedeck group get billing; tapedeck group get shipping", "orders")
}

func TestIntegrationShareGroupSetup(t *testing.T) {
	r := follow(t, "kafka")
	r.run(r.block("Share groups", "sh")+"tapedeck group list", "workers")
}

func TestIntegrationReadmeShareGroup(t *testing.T) {
	r := follow(t, "../../README")
	_, r.page, _ = strings.Cut(r.page, "## Kafka's and Google's clients")
	testdata := must(filepath.Abs("../kafkaclients/testdata"))
	// run.sh takes a path that is relative to its own directory.
	python := "sh '" + testdata + "/run.sh' python \"$(realpath --relative-to='" + testdata + "' worker.py)\""
	r.run("sh '" + testdata + "/run.sh' python-install")
	r.run("cat >worker.py <<'END'\n"+r.example("python")+"END\n"+
		strings.ReplaceAll(r.example("sh"), "python3 worker.py", python),
		"charged 7\n", "nacked on attempt 3 of 3", "charged 2.5\n")
}
