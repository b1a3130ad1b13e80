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
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

var (
	firstSeed = flag.Int("first-seed", 1, "the seed of the first run")
	runs      = flag.Int("runs", 2, "the number of runs")
	nodesFlag = flag.Int("nodes", 0, "run the nodes of this release, by its cluster version; 0: the current ones")
	clients   = flag.Int("clients", 0, "run the clients of this release; 0: the current ones")
)

// versions selects the programs of a run. 0 stands for the current code.
type versions struct {
	nodes, clients int
	// isLenient leaves out the checks that need cluster version 5 and its clients.
	isLenient bool
}

// run is a cluster that the cases share.
type run struct {
	versions
	seed    uint64
	dir     string
	cluster *harness.Cluster
	admin   *client.Client
	// programs has the command of each language that the run uses.
	programs map[string][]string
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

func startRun(t *testing.T, v versions, seed int, languages ...string) *run {
	t.Helper()
	r := &run{versions: v, seed: uint64(seed), dir: t.TempDir(), programs: map[string][]string{}}
	worker := binary("handler-worker", v.clients)
	for _, language := range languages {
		r.programs[language] = map[string][]string{"go": {worker}, "ts": {"node", worker + ".mjs"}}[language]
	}
	stage := harness.New(binary("tapedeck", v.nodes), r.dir, rand.Uint64())
	stage.Secured = v.clients != 1 // that release has no TLS
	t.Cleanup(stage.Close)
	r.cluster = must(stage.NewCluster(3))(t)
	check(t, r.cluster.Start(t.Context()))
	cfg := r.cluster.Security.LoadConfig(r.cluster.Addresses()...)
	r.admin = must(client.New(cfg))(t)
	t.Cleanup(r.admin.Close)
	t.Cleanup(func() {
		if t.Failed() {
			r.keepLogs(t)
		}
	})
	return r
}

func (r *run) keepLogs(t *testing.T) {
	kept := must(os.MkdirTemp("", "handlertest-"))(t)
	for _, log := range must(filepath.Glob(filepath.Join(r.dir, "*.log")))(t) {
		check(t, os.WriteFile(filepath.Join(kept, filepath.Base(log)), must(os.ReadFile(log))(t), 0o600))
	}
	t.Logf("the logs are in %s", kept)
}

// play runs cases at the same time.
func (r *run) play(t *testing.T, cases map[string]func(*testCase)) {
	var running sync.WaitGroup
	for name, play := range cases {
		running.Go(func() { t.Run(name, func(t *testing.T) { play(newTestCase(t, r, name)) }) })
	}
	running.Wait()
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
			if err := failOver(t.Context(), r.cluster.Nodes[i], random.IntN(3)); err != nil {
				t.Error(err)
			}
		}
	})
	r.play(t, cases)
	failing.Wait()
	check(t, r.cluster.Dead())
}

func failOver(ctx context.Context, n *harness.Node, kind int) error {
	switch kind {
	case 0:
		n.Pause()
		defer n.Resume()
		harness.Sleep(ctx, 2*time.Second)
		return nil
	case 1:
		n.Kill()
		harness.Sleep(ctx, time.Second)
	default:
		if err := n.Stop(); err != nil {
			return err
		}
	}
	return n.Start(ctx)
}

// TestIntegrationHandlers runs all cases. The seeds take turns at Go alone, TypeScript alone, and both together.
func TestIntegrationHandlers(t *testing.T) {
	t.Parallel()
	buildWorkers(t, *clients)
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			languages := [][]string{{"go", "ts"}, {"go"}, {"ts"}}[seed%3]
			r := startRun(t, versions{nodes: *nodesFlag, clients: *clients}, seed, languages...)
			r.play(t, healthyCases)
			r.playWithFailovers(t, churnCases)
		})
	}
}

// TestIntegrationReleases runs each release's clients with the current nodes, and the current clients with the nodes of
// release 0.4.0. Nothing may be lost or stuck, but their handlers can overlap.
func TestIntegrationReleases(t *testing.T) {
	t.Parallel()
	for _, v := range []versions{{clients: 1}, {clients: 2}, {clients: 3}, {clients: 4}, {nodes: 4}} {
		v.isLenient = true
		buildWorkers(t, v.clients)
		t.Run(fmt.Sprintf("clients-%d-nodes-%d", v.clients, v.nodes), func(t *testing.T) {
			t.Parallel()
			languages := []string{"go", "ts"}
			if v.clients == 1 { // it has no TypeScript client
				languages = slices.Delete(languages, 1, 2)
			}
			startRun(t, v, *firstSeed, languages...).playWithFailovers(t, churnCases)
		})
	}
}
