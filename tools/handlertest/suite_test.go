//go:build integration

package handlertest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/tools/released"
)

var (
	firstSeed = flag.Int("first-seed", 3, "the seed of the first run")
	runs      = flag.Int("runs", 1, "the number of runs")
	clusters  = flag.Int("clusters", 2, "the number of clusters that share the runs")
	nodesFlag = flag.Int("nodes", 0, "run the nodes of this release, by its cluster version; 0: the current ones")
	clients   = flag.Int("clients", 0, "run the clients of this release; 0: the current ones")
)

// versions selects the programs of a run. 0 stands for the current code.
type versions struct {
	nodes, clients int
	// isPubsub replaces the members' clients by Google's libraries, which use no TLS here.
	isPubsub bool
}

// site is a cluster and its workers' processes. It serves one run after another.
type site struct {
	versions
	dir     string
	cluster *harness.Cluster
	admin   *client.Client
	pools   map[string]*pool // by language
}

// run is what the cases of one seed share.
type run struct {
	*site
	seed      uint64
	languages []string
}

var root, _ = filepath.Abs("../..")

func binary(name string, release int) string {
	if release != 0 {
		name = fmt.Sprintf("%s-v%d", name, release)
	}
	return filepath.Join(root, "bin", name)
}

func buildWorkers(t *testing.T, release int) {
	t.Helper()
	cmd := exec.Command("make", "-C", root, "bin/"+filepath.Base(binary("handler-worker", release)))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the workers: %v\n%s", err, out)
	}
}

// nativePrograms returns the workers that use the clients of a release, by language.
func nativePrograms(release int) map[string][]string {
	worker := binary("handler-worker", release)
	// The flags trust SSL_CERT_FILE, and spare each start the optimization of the HTTP parser.
	return map[string][]string{"go": {worker}, "ts": {"node", "--use-openssl-ca", "--liftoff-only", worker + ".mjs"}}
}

func startSite(t *testing.T, v versions) *site {
	t.Helper()
	s := &site{versions: v, dir: t.TempDir()}
	stage := harness.New(binary("tapedeck", v.nodes), s.dir, rand.Uint64())
	stage.Secured = !v.isPubsub
	t.Cleanup(stage.Close)
	var flags []string
	if v.isPubsub {
		flags = append(flags, "--pubsub")
	}
	s.cluster = must(stage.NewCluster(3, flags...))(t)
	check(t, s.cluster.Start(t.Context()))
	s.admin = must(client.New(s.cluster.Security.LoadConfig(s.cluster.Addresses()...)))(t)
	t.Cleanup(s.admin.Close)
	if stage.Secured {
		s.createPrincipal(t, "worker", "*")
	}

	s.pools = map[string]*pool{
		"go": {program: nativePrograms(v.clients)["go"]},
		"ts": {program: nativePrograms(v.clients)["ts"], idle: make(chan *process, 20)},
	}
	if v.isPubsub {
		for language, program := range pubsubPrograms {
			s.pools[language] = &pool{program: program, env: pubsubEnvironment()}
		}
	}
	for language, p := range s.pools {
		p.log = must(os.Create(filepath.Join(s.dir, language+".log")))(t)
		t.Cleanup(p.close)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are in %s", must(stage.KeepLogs("handlertest-"))(t))
		}
	})
	return s
}

// createPrincipal allows only publishing and consuming.
func (s *site) createPrincipal(t *testing.T, name, topics string) {
	s.replaceToken(t, name)
	check(t, s.cluster.CLI().RunAll(t.Context(), fmt.Sprintf("acl grant %s publish,consume %s", name, topics)))
}

func (s *site) tokenFile(principal string) string { return filepath.Join(s.dir, principal+".token") }

func (s *site) replaceToken(t *testing.T, principal string) {
	token := must(s.cluster.CLI().Run(t.Context(), "token create --timeout 1m "+principal, ""))(t)
	file := s.tokenFile(principal)
	check(t, os.WriteFile(file+".new", []byte(strings.TrimSpace(token)), 0o600))
	check(t, os.Rename(file+".new", file))
}

// play runs cases at the same time.
func (r *run) play(t *testing.T, cases map[string]func(*testCase)) {
	var running sync.WaitGroup
	for name, play := range cases {
		running.Go(func() { t.Run(name, func(t *testing.T) { play(newTestCase(t, r, name)) }) })
	}
	running.Wait()
}

var downtimes = map[harness.Fault]time.Duration{harness.Freeze: 2 * time.Second, harness.Crash: time.Second}

func sleepFor(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

// playWithFailovers runs cases while one node after another is killed, frozen or restarted.
func (r *run) playWithFailovers(t *testing.T, cases map[string]func(*testCase)) {
	random := rand.New(rand.NewPCG(r.seed, 0))
	faults, stop := context.WithTimeout(t.Context(), churnTime)
	defer stop()
	var failing sync.WaitGroup
	failing.Go(func() {
		for _, i := range random.Perm(len(r.cluster.Nodes)) {
			if !harness.Sleep(faults, time.Second+time.Duration(random.Int64N(int64(time.Second)))) {
				return
			}
			fault := []harness.Fault{harness.Freeze, harness.Crash, harness.GracefulStop}[random.IntN(3)]
			if err := fault.Inject(t.Context(), r.cluster.Nodes[i], sleepFor(downtimes[fault])); err != nil {
				t.Error(err)
			}
		}
	})
	r.play(t, cases)
	failing.Wait()
	check(t, r.cluster.AwaitWhole(t.Context(), patience, nil))
}

// eachRun divides the seeds of the flags among clusters.
func eachRun(t *testing.T, v versions, play func(*testing.T, *run)) {
	buildWorkers(t, v.clients)
	for lane := range min(*clusters, *runs) {
		t.Run(fmt.Sprint("cluster-", lane), func(t *testing.T) {
			t.Parallel()
			s := startSite(t, v)
			for seed := *firstSeed + lane; seed < *firstSeed+*runs; seed += *clusters {
				t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) { play(t, &run{site: s, seed: uint64(seed)}) })
			}
		})
	}
}

// TestIntegrationHandlers runs all cases. The seeds take turns at Go alone, TypeScript alone, and both together.
func TestIntegrationHandlers(t *testing.T) {
	eachRun(t, versions{nodes: *nodesFlag, clients: *clients}, func(t *testing.T, r *run) {
		r.languages = [][]string{{"go", "ts"}, {"go"}, {"ts"}}[r.seed%3]
		r.play(t, healthyCases)
		r.playWithFailovers(t, churnCases)
	})
}

// TestIntegrationReleases runs the clients of the last release with the current nodes, and the reverse.
func TestIntegrationReleases(t *testing.T) {
	last := int(released.Last().Version)
	for _, v := range []versions{{clients: last}, {nodes: last}} {
		buildWorkers(t, v.clients)
		t.Run(fmt.Sprintf("clients-%d-nodes-%d", v.clients, v.nodes), func(t *testing.T) {
			t.Parallel()
			r := &run{site: startSite(t, v), seed: uint64(*firstSeed), languages: []string{"go", "ts"}}
			r.playWithFailovers(t, churnCases)
		})
	}
}
