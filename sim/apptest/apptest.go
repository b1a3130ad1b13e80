package apptest

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest/internal/memnet"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

const (
	maxNodes = 9
	// recoveryTimeout limits the waits for a healthy cluster.
	recoveryTimeout = time.Minute
	pollInterval    = 100 * time.Millisecond
)

// Options configure Run. Zero fields take the default.
type Options struct {
	// Seeds is the number of runs, with seeds from 1 (default 1). The environment variable
	// TAPEDECK_SEEDS overrides it with one seed, such as 7, or a range, such as 1..100.
	Seeds uint64
	// Nodes is the size of the cluster, at most 9 (default 3). Nodes are named n1, n2 and so on.
	Nodes int
	// FaultInterval is the mean pause between two faults after StartFaults (default 2s).
	FaultInterval time.Duration
	// Timeout is the virtual time after which the test fails and Context ends (default 30m).
	Timeout time.Duration
	// Pubsub makes the nodes also serve the Google Cloud Pub/Sub API, as tapedeck dev --pubsub does.
	Pubsub bool
}

// Cluster is a cluster in virtual time. Context, Client and ClientConfig are safe for concurrent
// use. The other methods may end the test, so they must be called from the test's goroutine.
type Cluster struct {
	t       *testing.T
	options Options
	seed    uint64
	ctx     context.Context
	network *memnet.Network
	history *recorder
	log     eventLog
	admin   *client.Client // no fault targets its host

	producers   map[string]*client.Producer // of Publish, by topic
	faultRandom *rand.Rand
	stopFaults  func() // nil unless the schedule is running
	workers     sync.WaitGroup

	mu        sync.Mutex
	nodes     []*node
	clients   []string // hosts
	apps      []*app
	processes []*memnet.Process
}

// Run calls test once per seed, each time as a subtest with a new, healthy cluster. When test
// returns, Run heals the cluster, stops the functions started with Go, and checks the history.
// A failure logs the faults and the replay command, and saves the history and the nodes' log.
func Run(t *testing.T, options Options, test func(t *testing.T, c *Cluster)) {
	t.Helper()
	if options.Nodes < 0 || options.Nodes > maxNodes || options.FaultInterval < 0 || options.Timeout < 0 {
		t.Fatalf("invalid options %+v: Nodes must be 1 to %d, and durations must not be negative", options, maxNodes)
	}
	options.Nodes = cmp.Or(options.Nodes, 3)
	options.FaultInterval = cmp.Or(options.FaultInterval, 2*time.Second)
	options.Timeout = cmp.Or(options.Timeout, 30*time.Minute)
	testrun.Seeds(t, 1, cmp.Or(options.Seeds, 1), func(t *testing.T, seed uint64) {
		defer reportLeak(t)
		synctest.Test(t, func(t *testing.T) {
			c := &Cluster{t: t, options: options, seed: seed, producers: map[string]*client.Producer{}}
			c.run(test)
		})
	})
}

// reportLeak turns synctest's panic about leftover goroutines into a failure, so that other tests still run.
func reportLeak(t *testing.T) {
	if p := recover(); strings.HasPrefix(fmt.Sprint(p), "deadlock: main bubble goroutine has exited") {
		t.Error("goroutines outlived the test: close every producer and end every subscriber")
		testrun.NewArtifacts(t).Write("goroutines.txt", writeGoroutines)
	} else if p != nil {
		panic(p)
	}
}

func (c *Cluster) run(test func(*testing.T, *Cluster)) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(context.Background())
	latency := c.random(streamNetwork)
	c.network = memnet.New(func() time.Duration { return between(latency, 100*time.Microsecond, time.Millisecond) })
	c.history = newRecorder(c.random(streamResponses))
	c.faultRandom = c.random(streamFaults)
	c.log.start = time.Now()

	timeout := time.AfterFunc(c.options.Timeout, func() {
		c.t.Errorf("the test did not finish within %v of virtual time (Options.Timeout)", c.options.Timeout)
		cancel()
	})
	// The nodes' timers keep the bubble busy, so synctest cannot detect a test that is stuck.
	stuck := time.AfterFunc(c.options.Timeout+5*recoveryTimeout, func() {
		debug.SetTraceback("all")
		panic(c.t.Name() + " exceeded Options.Timeout and did not end with Cluster.Context")
	})
	// Cleanups run in reverse order, so the cluster is still up during those of the test.
	c.t.Cleanup(func() {
		c.shutDown()
		stuck.Stop()
		c.report()
	})
	c.t.Cleanup(func() {
		timeout.Stop()
		c.workers.Wait()
		c.check()
	})
	defer cancel()

	for range c.options.Nodes {
		c.newNode()
	}
	c.admin = newClient(c.clientConfig(c.process("admin")))
	c.Heal()
	defer c.Heal()
	test(c.t, c)
}

func (c *Cluster) shutDown() {
	for _, n := range c.allNodes() {
		n.crash()
	}
	for _, p := range snapshot(c, &c.processes) {
		p.Kill()
	}
	time.Sleep(recoveryTimeout) // lets goroutines that wait for a timeout end
}

// Seed returns the seed of this run.
func (c *Cluster) Seed() uint64 { return c.seed }

// Context returns a context that ends when the test function returns or Options.Timeout expires.
func (c *Cluster) Context() context.Context { return c.ctx }

// Each concern draws from its own random stream, so that timing cannot change the fault schedule.
const (
	streamFaults uint64 = iota
	streamNetwork
	streamResponses
	streamDisks // plus the node's index
)

func (c *Cluster) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(c.seed, stream)) }

// between returns a duration in [low, high].
func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)+1))
}

// snapshot reads one of the cluster's lists. They only grow, so the result needs no lock.
func snapshot[T any](c *Cluster, list *[]T) []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *list
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// retry calls try until it succeeds or ctx ends. It returns the last error that ctx did not cause.
func retry(ctx context.Context, try func() error) error {
	err := try()
	for err != nil && sleep(ctx, pollInterval) {
		if next := try(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return err
}
