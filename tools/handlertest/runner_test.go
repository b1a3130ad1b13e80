//go:build integration

package handlertest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

var (
	firstSeed = flag.Uint64("first-seed", 3, "the seed of the first run")
	runs      = flag.Uint64("runs", 1, "the number of runs, each with the next seed")
	alone     = flag.Bool("alone", false, "run one timed case at a time; for a busy machine")
)

// group is the cases that share a cluster.
type group struct {
	name string // of its subtest, if the test has several groups
	site siteConfig
	// The rows underFailovers run after the others, while one node after another is killed, frozen or restarted.
	rows, underFailovers []row
	isParallel           bool // with the test's other groups
}

// row is played once for each variant, as the subtest NAME/CONSUMER/MODE.
type row struct {
	name     string
	variants []variant
	load     load
	play     func(*testCase)
}

// variant is a kind of consumer and the mode of its subscription.
type variant struct{ consumer, mode string }

const (
	golang       = "go"
	typescript   = "ts"
	push         = "push"
	googleGo     = "google-go"
	googlePython = "google-python"
	googleNode   = "google-node"
	kcat         = "kcat"
	// With these, the seed chooses among the libraries, or mixes them.
	native = "native"
	google = "google"

	ordered     = "ordered"
	shared      = "shared"
	keyOrdered  = "keys"
	eitherOrder = "either" // the seed chooses between ordered and keyOrdered
)

var allModes = []string{ordered, shared, keyOrdered}

func (v variant) isGoogle() bool { return strings.HasPrefix(v.consumer, google) }

func (v variant) isNative() bool {
	return slices.Contains([]string{golang, typescript, native}, v.consumer)
}

// libraries returns the libraries at which a case's workers take turns.
func (v variant) libraries(seed uint64) []string {
	switch v.consumer {
	case native:
		return [][]string{{golang, typescript}, {golang}, {typescript}}[seed%3]
	case google:
		return [][]string{{googlePython}, {googleGo}, {googleNode}, {googlePython, googleGo, googleNode}}[seed%4]
	}
	return []string{v.consumer}
}

func only(consumer string, modes ...string) (variants []variant) {
	for _, mode := range modes {
		variants = append(variants, variant{consumer, mode})
	}
	return variants
}

// inTurn gives each of four kinds of consumer one of the modes that it supports.
func inTurn(first int, modes ...string) (variants []variant) {
	for turn, consumer := range []string{golang, typescript, googlePython, push} {
		isUnsupported := func(v variant) bool { return v.mode == ordered && !v.isNative() }
		supported := slices.DeleteFunc(only(consumer, modes...), isUnsupported)
		variants = append(variants, supported[(first+turn)%len(supported)])
	}
	return variants
}

// single is a case that chooses its consumers itself.
func single(name string, play func(*testCase)) []row {
	return []row{{name, only(golang, ordered), idle, play}}
}

func withVariant(rows []row, v variant) []row {
	rows = slices.Clone(rows)
	for i := range rows {
		rows[i].variants = []variant{v}
	}
	return rows
}

// cpuBudget is the load of all cases that run at once. More would make their workers too slow on two cores.
const cpuBudget = 100

// load is a timed case's share of cpuBudget. A request costs Node.js several times as much CPU time as Go.
type load struct{ others, typescript int64 }

var (
	idle     = load{}
	light    = load{others: 3, typescript: 12}
	moderate = load{others: 6, typescript: 30}
	heavy    = load{others: 25, typescript: cpuBudget}
	full     = load{others: cpuBudget, typescript: cpuBudget}
)

// reserveCPU waits until the running cases leave room for a load.
func (s *site) reserveCPU(t *testing.T, l load, v variant) (release func()) {
	if l == idle {
		return func() {}
	}
	share := l.others
	if v.consumer == typescript {
		share = l.typescript
	}
	if *alone {
		share = cpuBudget
	}
	check(t, s.cpu.Acquire(t.Context(), share))
	return func() { s.cpu.Release(share) }
}

// playTable plays the groups that the table has for a test.
func playTable(t *testing.T) {
	groups := table[strings.TrimPrefix(t.Name(), "TestIntegration")]
	if len(groups) == 0 {
		t.Fatal("the table has no cases for this test")
	}
	for _, g := range groups {
		if g.name == "" {
			g.play(t)
			continue
		}
		t.Run(g.name, func(t *testing.T) {
			if g.isParallel {
				t.Parallel()
			}
			g.play(t)
		})
	}
}

func (g group) play(t *testing.T) {
	// An installation or a build would starve the cases that run already.
	for _, r := range slices.Concat(g.rows, g.underFailovers) {
		for _, v := range r.variants {
			install(t, v, g.site.clientRelease)
		}
	}
	s := startSite(t, g.site)
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		s.play(t, g.rows, seed)
		if g.underFailovers != nil {
			s.playUnderFailovers(t, g.underFailovers, seed)
		}
	}
	if s.monitor != nil {
		s.monitor.checkAlerts(t)
	}
}

// topicName keeps the names short, because a native name has only a hash of a long Pub/Sub project.
var topicName = strings.NewReplacer("/google-", "-", "/", "-")

// play starts the cases in order, each as soon as there is CPU time for it, and judges them.
func (s *site) play(t *testing.T, rows []row, seed uint64) {
	var playing sync.WaitGroup
	for _, r := range rows {
		for _, v := range r.variants {
			name := r.name + "/" + v.consumer + "/" + v.mode
			release := s.reserveCPU(t, r.load, v)
			// The next case waits for this one's topic and process, which spreads the load of creating them.
			created := make(chan struct{})
			noteCreated := sync.OnceFunc(func() { close(created) })
			playing.Go(func() {
				defer release()
				defer noteCreated()
				t.Run(name, func(t *testing.T) {
					c := newTestCase(t, s, fmt.Sprint(topicName.Replace(name), "-", seed), v, seed)
					c.isTimed = r.load != idle
					c.noteCreated = noteCreated
					r.play(c)
					c.judge()
				})
			})
			<-created
		}
	}
	playing.Wait()
}

var downtimes = map[harness.Fault]time.Duration{harness.Freeze: 2 * time.Second, harness.Crash: time.Second}

func sleepFor(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

func (s *site) playUnderFailovers(t *testing.T, rows []row, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	faults, stop := context.WithTimeout(t.Context(), churnTime)
	defer stop()
	var failing sync.WaitGroup
	failing.Go(func() {
		for _, i := range random.Perm(len(s.cluster.Nodes)) {
			if !harness.Sleep(faults, time.Second+time.Duration(random.Int64N(int64(time.Second)))) {
				return
			}
			fault := []harness.Fault{harness.Freeze, harness.Crash, harness.GracefulStop}[random.IntN(3)]
			if err := fault.Inject(t.Context(), s.cluster.Nodes[i], sleepFor(downtimes[fault])); err != nil {
				t.Error(err)
			}
		}
	})
	s.play(t, rows, seed)
	failing.Wait()
	check(t, s.cluster.AwaitWhole(t.Context(), stepLimit, nil))
}

// testCase has a topic with the subscription "work". Both exist once the case has called create.
type testCase struct {
	*subscription
	random *rand.Rand
	// noteCreated lets the next case begin.
	noteCreated func()
}

func newTestCase(t *testing.T, s *site, name string, v variant, seed uint64) *testCase {
	random := rand.New(rand.NewPCG(seed, xxhash.Sum64String(name)))
	if v.mode == eitherOrder {
		v.mode = []string{ordered, keyOrdered}[random.IntN(2)]
	}
	p := newTopic(t, s, name)
	p.seed = seed
	return &testCase{subscription: p.newSubscription("work", v), random: random, noteCreated: func() {}}
}

func (c *testCase) create(s setup) {
	c.topic.create(s.partitions)
	c.subscription.create(s)
	c.noteCreated()
}

// measured logs a case's figures in one line, and fails the case unless they are within their limits.
func (c *testCase) measured(isWithinLimits bool, format string, args ...any) {
	c.t.Helper()
	figures := fmt.Sprintf(format, args...)
	if isWithinLimits {
		c.t.Logf("ok %s: %s", c.name, figures)
		return
	}
	c.t.Errorf("MISSED %s: %s\ndiagnosis: %s", c.name, figures, c.diagnosis())
}
