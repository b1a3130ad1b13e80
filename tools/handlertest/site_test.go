//go:build integration

package handlertest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	// stepLimit bounds the wait for a worker, and patience the other waits for which the manual states no time.
	stepLimit = 90 * time.Second
	patience  = 2 * time.Minute
	// slack is what a busy machine may add to a time that the manual states.
	slack = 20 * time.Second
)

var root, _ = filepath.Abs("../..")

func TestMain(m *testing.M) {
	// The user's endpoints, credentials and telemetry settings must not reach a client or a node.
	inherited := regexp.MustCompile(`^(PUBSUB|(EXPERIMENTAL_)?GOOGLE|GCLOUD|GCE|CLOUDSDK|DETECT_GCP|OTEL|TAPEDECK)_`)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); inherited.MatchString(name) && name != "TAPEDECK_TOOLS" {
			_ = os.Unsetenv(name)
		}
	}
	m.Run()
}

// siteConfig lists what differs from three nodes and clients of the current code, without TLS.
type siteConfig struct {
	nodes int
	// nodeRelease and clientRelease are cluster versions.
	nodeRelease, clientRelease int
	isSecured                  bool // the workers then have a token that only publishes and consumes
	hasLinks                   bool // which can fail; it implies hasKafka
	hasKafka                   bool
	isMonitored                bool
}

// site is a running cluster, and the processes that its cases share.
type site struct {
	siteConfig
	cluster *harness.Cluster
	admin   *client.Client
	brokers []string // Kafka's addresses
	links   *harness.Links
	monitor *monitor
	cpu     *semaphore.Weighted // see cpuBudget
	*processes
}

// binary returns the path of a program of a release; 0 stands for the current code.
func binary(name string, release int) string {
	if release != 0 {
		name = fmt.Sprintf("%s-v%d", name, release)
	}
	return filepath.Join(root, "bin", name)
}

func startSite(t *testing.T, cfg siteConfig) *site {
	stage := harness.New(binary("tapedeck", cfg.nodeRelease), t.TempDir(), *firstSeed)
	t.Cleanup(stage.Close)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are in %s", must(stage.KeepLogs("handlertest-"))(t))
		}
	})
	return startSiteOn(t, stage, cfg)
}

func startSiteOn(t *testing.T, stage *harness.Stage, cfg siteConfig) *site {
	s := &site{siteConfig: cfg, cpu: semaphore.NewWeighted(cpuBudget)}
	stage.Secured = cfg.isSecured
	s.cluster = must(stage.NewCluster(cmp.Or(cfg.nodes, 3), "--pubsub", "--push-allow=loopback"))(t)
	if cfg.hasKafka || cfg.hasLinks {
		s.brokers = must(ports.Reserve(len(s.cluster.Nodes)))(t)
		for i, n := range s.cluster.Nodes {
			n.Flags = []string{"--kafka-listen", s.brokers[i]}
		}
	}
	if cfg.hasLinks {
		s.links = must(stage.RelayLinks(s.cluster))(t)
	}
	check(t, s.cluster.Start(t.Context()))
	s.admin = must(client.New(s.cluster.Security.LoadConfig(s.cluster.Addresses()...)))(t)
	t.Cleanup(s.admin.Close)
	s.processes = newProcesses(t, stage.Dir)
	if cfg.isSecured {
		s.createPrincipal(t, "worker", "*")
	}
	if cfg.isMonitored {
		s.monitor = startMonitor(t, s)
	}
	return s
}

// createPrincipal allows only publishing and consuming.
func (s *site) createPrincipal(t *testing.T, name, topics string) {
	s.replaceToken(t, name)
	check(t, s.cluster.CLI().RunAll(t.Context(), fmt.Sprintf("acl grant %s publish,consume %s", name, topics)))
}

func (s *site) tokenFile(principal string) string {
	return filepath.Join(s.cluster.Dir, principal+".token")
}

func (s *site) replaceToken(t *testing.T, principal string) {
	token := must(s.cluster.CLI().Run(t.Context(), "token create --timeout 1m "+principal, ""))(t)
	file := s.tokenFile(principal)
	check(t, os.WriteFile(file+".new", []byte(strings.TrimSpace(token)), 0o600))
	check(t, os.Rename(file+".new", file))
}

// setLinksOf changes all links of a node.
func (s *site) setLinksOf(node string, fault harness.LinkFault) {
	for _, other := range s.cluster.Nodes {
		s.links.Set(node, other.ID, fault)
	}
}

// coordinatorTerms returns a sum that grows whenever a coordinator moves.
func (s *site) coordinatorTerms(ctx context.Context) (sum int, err error) {
	cluster, err := s.admin.GetCluster(ctx)
	for _, g := range cluster.GetGroups() {
		if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_COORDINATOR {
			sum += int(g.GetTerm())
		}
	}
	return sum, err
}

// metrics returns those of all nodes that respond, and the last error.
func (s *site) metrics(ctx context.Context) (all string, err error) {
	for _, n := range s.cluster.Nodes {
		text, scrapeErr := s.admin.Metrics(ctx, n.Address)
		all += text
		err = cmp.Or(scrapeErr, err)
	}
	return all, err
}

// output runs a program in the repository's root, and returns all that it has printed.
func output(t *testing.T, command string) string {
	t.Helper()
	words := strings.Fields(command)
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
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

// holdsWithin polls a condition, and reports whether it has come true in time.
func holdsWithin(limit, interval time.Duration, holds func() bool) bool {
	for deadline := time.Now().Add(limit); !holds(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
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
