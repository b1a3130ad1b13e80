//go:build integration

package incidenttest

import (
	"bufio"
	"context"
	"flag"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// slack is what a busy machine may add to a time that the guide states.
	slack = 20 * time.Second
	// patience bounds the waits for which the guide states no time.
	patience = 2 * time.Minute
)

var (
	root, _      = filepath.Abs("../..")
	outageLength = 30 * time.Second
)

func TestMain(m *testing.M) {
	if text := os.Getenv("TAPEDECK_OUTAGE"); text != "" {
		length, err := time.ParseDuration(text)
		if err != nil || length < outageLength {
			log.Fatalf("TAPEDECK_OUTAGE must be a duration of at least %v", outageLength)
		}
		outageLength = length
	}
	// The user's endpoints, credentials and telemetry settings must not reach a client or a node.
	inherited := regexp.MustCompile(`^(PUBSUB|(EXPERIMENTAL_)?GOOGLE|GCLOUD|GCE|CLOUDSDK|DETECT_GCP|OTEL|TAPEDECK)_`)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); inherited.MatchString(name) && name != "TAPEDECK_TOOLS" {
			_ = os.Unsetenv(name)
		}
	}
	_ = flag.Set("test.parallel", "2") // both tests mostly wait
	m.Run()
}

// site is a running cluster.
type site struct {
	cluster *harness.Cluster
	admin   *client.Client
}

func startSite(t *testing.T) *site {
	return startSiteWith(t, 3, func(*harness.Stage, *harness.Cluster) {})
}

func startSiteWith(t *testing.T, nodes int, configure func(*harness.Stage, *harness.Cluster)) *site {
	stage := harness.New(filepath.Join(root, "bin/tapedeck"), t.TempDir(), 1)
	t.Cleanup(stage.Close)
	s := &site{cluster: must(stage.NewCluster(nodes, "--pubsub", "--push-allow=loopback"))(t)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the nodes' logs are in %s", must(stage.KeepLogs("incidenttest-"))(t))
		}
	})
	configure(stage, s.cluster)
	check(t, s.cluster.Start(t.Context()))
	s.admin = s.newClient(t)
	return s
}

func (s *site) newClient(t *testing.T) *client.Client {
	c := must(client.New(client.Config{Addresses: s.cluster.Addresses()}))(t)
	t.Cleanup(c.Close)
	return c
}

// output runs a program in the repository's root.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = root
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// process is a program that answers each line of its input with a line.
type process struct {
	mu     sync.Mutex
	input  io.Writer
	output *bufio.Scanner
}

func startProcess(t *testing.T, env []string, name string, args ...string) *process {
	cmd := exec.Command(name, args...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = harness.ChildAttributes()
	cmd.WaitDelay = time.Second
	input := must(cmd.StdinPipe())(t)
	p := &process{input: input, output: bufio.NewScanner(must(cmd.StdoutPipe())(t))}
	check(t, cmd.Start())
	t.Cleanup(func() {
		// The programs end with their input, and a browser ends with its program.
		_ = input.Close()
		defer time.AfterFunc(slack, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait()
	})
	return p
}

func (p *process) command(t *testing.T, words ...string) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	must(io.WriteString(p.input, strings.Join(words, " ")+"\n"))(t)
	if !p.output.Scan() || p.output.Text() != "ok" {
		t.Fatalf("%s: the program answered %q", words, p.output.Text())
	}
}

// every calls step at an interval, until the test ends or stop is called.
func every(t *testing.T, interval time.Duration, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for next := time.Now(); ctx.Err() == nil && harness.Sleep(ctx, time.Until(next)); next = next.Add(interval) {
			step()
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// eventually polls until try succeeds.
func eventually(t *testing.T, within time.Duration, try func() error) {
	t.Helper()
	deadline := time.Now().Add(within)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", within, err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}
