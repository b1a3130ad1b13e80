//go:build integration

package pubsubtest

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	tapedeck = "../../bin/tapedeck"
	// stepTimeout bounds a step that normally takes seconds.
	stepTimeout = 3 * time.Minute
)

var childAttributes *syscall.SysProcAttr

func TestMain(m *testing.M) {
	// The user's endpoints, credentials and telemetry settings must not reach a client or a node.
	inherited := regexp.MustCompile(`^(PUBSUB|(EXPERIMENTAL_)?GOOGLE|GCLOUD|GCE|CLOUDSDK|DETECT_GCP|OTEL|TAPEDECK)_`)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); inherited.MatchString(name) && name != "TAPEDECK_TOOLS" {
			if err := os.Unsetenv(name); err != nil {
				log.Fatal(err)
			}
		}
	}
	// Most tests wait for downloads or timers, so the default need not follow the number of cores.
	if err := flag.Set("test.parallel", "4"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stepContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	t.Cleanup(cancel)
	return ctx
}

// eventually polls until condition returns nil.
func eventually(t testing.TB, condition func(context.Context) error) {
	t.Helper()
	ctx := stepContext(t)
	for err := condition(ctx); err != nil; err = condition(ctx) {
		select {
		case <-ctx.Done():
			t.Fatal(err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// output runs a program with additional environment variables and returns its standard output.
func output(t testing.TB, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(stepContext(t), name, args...)
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), env...), t.Output(), 10*time.Second
	cmd.SysProcAttr = childAttributes
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// node is a "tapedeck serve" or "tapedeck dev" process.
type node struct {
	id      string
	program string // empty: the current build
	args    []string
	cmd     *exec.Cmd
	stdout  *bufio.Scanner
	address string // from the process's first "ready" line
}

func (n *node) start(t testing.TB) {
	t.Helper()
	n.cmd = exec.Command(cmp.Or(n.program, tapedeck), append(n.args, "--pubsub", "--log-level=warn")...)
	n.cmd.Stderr, n.cmd.SysProcAttr = t.Output(), childAttributes
	stdout, err := n.cmd.StdoutPipe()
	check(t, err)
	check(t, n.cmd.Start())
	n.stdout = bufio.NewScanner(stdout)
	t.Cleanup(n.kill)
}

func (n *node) awaitReady(t testing.TB) {
	t.Helper()
	defer time.AfterFunc(stepTimeout, func() { _ = n.cmd.Process.Kill() }).Stop()
	if !n.stdout.Scan() || !strings.HasPrefix(n.stdout.Text(), "ready ") {
		t.Fatalf("%s did not become ready", n.cmd)
	}
	_, n.address, _ = strings.Cut(n.stdout.Text(), "://")
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill()
	_ = n.cmd.Wait()
}

// endpoint returns the address that the process announced. It stops the test unless that is on loopback.
func (n *node) endpoint(t testing.TB) string {
	t.Helper()
	if address, err := netip.ParseAddrPort(n.address); err != nil || !address.Addr().IsLoopback() {
		t.Fatalf("refusing to connect to %q: not a loopback address", n.address)
	}
	return n.address
}

// startDev starts three nodes in one process. The result addresses the first.
func startDev(t testing.TB) *node {
	t.Helper()
	n := &node{args: []string{"dev", "--listen=127.0.0.1:0", "--data", t.TempDir()}}
	n.start(t)
	n.awaitReady(t)
	return n
}

// startCluster starts one process per node.
func startCluster(t testing.TB, size int, flags ...string) []*node {
	t.Helper()
	return startClusterOf(t, tapedeck, size, flags...)
}

func startClusterOf(t testing.TB, program string, size int, flags ...string) []*node {
	t.Helper()
	var nodes []*node
	var peers []string
	addresses, err := ports.Reserve(size)
	check(t, err)
	for i, address := range addresses {
		id := fmt.Sprint("n", i+1)
		args := []string{"serve", "--id", id, "--listen", address, "--data", t.TempDir()}
		nodes = append(nodes, &node{id: id, program: program, args: args})
		peers = append(peers, id+"="+address)
	}
	for _, n := range nodes {
		n.args = append(append(n.args, "--peers", strings.Join(peers, ",")), flags...)
		n.start(t)
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
	return nodes
}

func endpoints(t testing.TB, nodes []*node) (addresses []string) {
	t.Helper()
	for _, n := range nodes {
		addresses = append(addresses, n.endpoint(t))
	}
	return addresses
}

func nativeClient(t testing.TB, nodes ...*node) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addresses: endpoints(t, nodes)})
	check(t, err)
	t.Cleanup(c.Close)
	return c
}
