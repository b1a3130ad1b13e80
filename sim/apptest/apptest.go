package apptest

import (
	"context"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/sim"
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
	// tapedeck-sim test has its own range.
	Seeds uint64
	// Nodes is the size of the cluster, at most 9 (default 3). Nodes are named n1, n2 and so on.
	Nodes int
	// FaultInterval is the mean pause between two faults after StartFaults (default 2s). The faults at commits,
	// HTTP calls and crash points come in addition, twice as often.
	FaultInterval time.Duration
	// Timeout is the virtual time after which the test fails and Context ends (default 30m).
	Timeout time.Duration
	// Pubsub makes the nodes also serve the Google Cloud Pub/Sub API, as tapedeck dev --pubsub does.
	Pubsub bool
	// Kafka makes the nodes also serve Kafka clients; see KafkaBrokers. During the run, it also sets
	// UseNilMetrics of github.com/rcrowley/go-metrics, without which Sarama stops virtual time.
	Kafka bool
	// TLS secures all connections. The cluster's clients trust its certificate authority.
	TLS bool
	// Auth turns on authentication, and TLS with it. The cluster's clients have an admin token.
	// To test with fewer permissions, create a token and set it in a client's configuration.
	Auth bool
	// ObjectStore gives the nodes a simulated object store, for backups and tiered storage.
	// A topic's local retention time determines when messages move there.
	ObjectStore bool
}

// Cluster is a cluster in virtual time. Context, Client, ClientConfig, HTTPClient and Explain are safe for
// concurrent use. The other methods may end the test, so they must be called from the test's goroutine.
type Cluster struct {
	t        testrun.T
	options  Options
	ctx      context.Context
	network  *memnet.Network
	history  *recorder
	log      eventLog
	admin    *client.Client // no fault targets its host
	store    *memoryStore   // nil without Options.ObjectStore
	security security
	// advertised maps the nodes' addresses to the real ones that clients are told. It is nil in virtual time.
	advertised map[string]string

	request *appreplay.Request // nil under plain go test
	plan    appreplay.Plan     // the seed and, if fixed, the faults that are still to come
	fixed   bool
	planned []appreplay.Fault // all faults of the plan

	// allowsNoFaults exempts the run from the rule that the faults must meet its traffic.
	allowsNoFaults   bool
	crashPointsFirst bool // in each round of faults

	failure    atomic.Pointer[appreplay.Report] // the first, unless that is an assertion of the test
	notChecked []string
	explained  []message // guarded by history.mu
	verdicts   checker.Report
	film       sim.Film

	producers   map[string]*client.Producer // of Publish, by topic
	servers     []string                    // the names given to Serve
	databases   int                         // calls of OpenDatabase
	over        chan struct{}               // closed when the test and the check have ended
	faultRandom *rand.Rand
	pointRandom *rand.Rand
	kills       atomic.Int64 // of applications, by faults
	exits       atomic.Int64 // of applications, by their own errors
	faultCalls  int          // of StartFaults
	stopFaults  func()       // nil unless the schedule is running
	workers     sync.WaitGroup
	handlers    handlerLog
	rebalancing sync.Map    // names of the consumer groups to which Rebalance has added a member
	joins       chan string // has a receiver while CoordinatorChange waits for a member to join; carries the group

	producerAliases producerAliases

	mu        sync.Mutex
	nodes     []*node
	clients   []string // hosts
	apps      []*app
	armed     []*armedFault
	points    pointList
	processes []*memnet.Process
	abandoned []*Process // killed, and not waited for

	hasTraffic   bool              // a client has published or received a message
	faultPeriods []period          // one per fault that has taken effect
	effective    []appreplay.Fault // the scheduled faults that have taken effect
}

func (c *Cluster) run(test func()) {
	c.producers = map[string]*client.Producer{}
	c.respond(appreplay.Report{Started: true})
	if c.options.ObjectStore {
		c.store = newMemoryStore(c.random(streamStore))
	}
	c.checkPlan()
	c.planned = c.plan.Faults
	c.over = make(chan struct{})
	c.points.passes = map[point]pointPasses{}
	c.allowsNoFaults = c.fixed && len(c.plan.Faults) == 0
	c.createCredentials()
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(context.Background())
	latency := c.random(streamNetwork)
	c.network = memnet.New(func() time.Duration {
		c.film.Bars.Add(c.log.now(), false)
		return between(latency, 100*time.Microsecond, time.Millisecond)
	})
	for address, alias := range c.advertised {
		c.network.Alias(alias, address)
	}
	c.history = newRecorder(c.random(streamResponses))
	c.joins = make(chan string)
	c.faultRandom = c.random(streamFaults)
	c.pointRandom = c.random(streamPoints)
	c.log.start = time.Now()

	timeout := time.AfterFunc(c.options.Timeout, func() {
		c.reportTimeout()
		cancel()
	})
	// The nodes' timers keep the bubble busy, so synctest cannot detect a test that is stuck.
	stuck := time.AfterFunc(c.options.Timeout+5*recoveryTimeout, func() {
		debug.SetTraceback("all")
		panic(c.t.Name() + " exceeded Options.Timeout and did not end with Cluster.Context\n" + userFrames())
	})
	// Cleanups run in reverse order, so the cluster is still up during those of the test.
	c.t.Cleanup(func() {
		c.film.End = c.log.now()
		c.releaseAbandoned()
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
	monitor := newClient(c.clientConfig(c.process("monitor")))
	c.workers.Go(func() { c.watchLeaders(monitor) })
	defer c.Heal()
	test()
}

func (c *Cluster) reportTimeout() {
	if c.inRealTime() {
		c.failAs(sim.LivenessBroken, appreplay.TimedOut, "the command did not finish within %v (--timeout)",
			c.options.Timeout)
		return
	}
	c.failAs(sim.LivenessBroken, appreplay.TimedOut,
		"the test did not finish within %v of virtual time (Options.Timeout)\n%s", c.options.Timeout, userFrames())
}

func (c *Cluster) shutDown() {
	for _, n := range c.allNodes() {
		n.crash()
	}
	for _, p := range snapshot(c, &c.processes) {
		p.Kill()
	}
	if !c.inRealTime() {
		time.Sleep(recoveryTimeout) // lets goroutines that wait for a timeout end
	}
}

// Seed returns the seed of this run.
func (c *Cluster) Seed() uint64 { return c.plan.Seed }

// Context returns a context that ends when the test function returns or Options.Timeout expires.
func (c *Cluster) Context() context.Context { return c.ctx }

// Each concern draws from its own random stream, so that timing cannot change the fault schedule.
const (
	streamFaults uint64 = iota
	streamNetwork
	streamResponses
	streamDisks     // plus the node's index
	streamStore     = streamDisks + 1<<32
	streamPoints    = streamStore + 1
	streamDatabases = streamPoints + 1 // plus the database's index
)

func (c *Cluster) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(c.Seed(), stream)) }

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
