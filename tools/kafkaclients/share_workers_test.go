//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

// shareWorker describes a consumer of the topic "jobs" in the group "workers". It handles one record at a time, and
// has its client's default settings otherwise. The programs in testdata/share get the fields as JOB_MILLIS,
// MAX_RECORDS and RENEWS, and print "handled VALUE" to standard error after each job.
type shareWorker struct {
	client     string // franz, java, python or readme
	job        time.Duration
	maxRecords int  // 0: the default
	renews     bool // Java only: one record of each poll, with commitSync
}

// handledBy returns the values that a worker has handled so far.
type handledBy func() []string

func (c *cluster) startWorker(w shareWorker) handledBy {
	switch w.client {
	case "franz":
		var handled valueLog
		c.pollWithFranz(w.maxRecords, func(value string) {
			harness.Sleep(c.t.Context(), w.job)
			handled.add(value)
		})
		return handled.values
	case "java":
		return c.startWorkerProgram(w, "java", "testdata/share/ShareWorker.java")
	case "python":
		return c.startWorkerProgram(w, "python", "share/worker.py")
	}
	return c.startWorkerProgram(w, "python", c.readmeWorker(w.job))
}

// valueLog is safe for concurrent use.
type valueLog struct {
	mu   sync.Mutex
	list []string
}

func (l *valueLog) add(value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, value)
}

func (l *valueLog) values() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

func (c *cluster) pollWithFranz(maxRecords int, handle func(value string)) {
	options := []kgo.Opt{kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs")}
	if maxRecords > 0 {
		options = append(options, kgo.ShareMaxRecords(int32(maxRecords)))
	}
	consumer, ctx := c.franz(options...), c.t.Context()
	go func() {
		for ctx.Err() == nil {
			for _, r := range consumer.PollFetches(ctx).Records() { // the next poll accepts them
				handle(string(r.Value))
			}
		}
	}()
}

var handledLine = regexp.MustCompile(`(?m)^(?:handled|charged) (\S+)$`)

func (c *cluster) startWorkerProgram(w shareWorker, language, program string) handledBy {
	env := append(os.Environ(), "BROKERS="+c.bootstrap(), fmt.Sprint("JOB_MILLIS=", w.job.Milliseconds()),
		fmt.Sprint("MAX_RECORDS=", w.maxRecords), fmt.Sprint("RENEWS=", w.renews))
	p := must(harness.StartProcess(filepath.Join(c.t.TempDir(), "log"), 1, env,
		"sh", "testdata/run.sh", language, program))
	c.t.Cleanup(p.Kill)
	return func() (handled []string) {
		if !p.Alive() {
			c.t.Fatalf("a worker has ended:\n%s", p.Said())
		}
		for _, match := range handledLine.FindAllSubmatch(p.Said(), -1) {
			handled = append(handled, string(match[1]))
		}
		return handled
	}
}

// readmeWorker saves the README's worker with a slow print, and returns its path relative to testdata.
func (c *cluster) readmeWorker(job time.Duration) string {
	_, source, _ := strings.Cut(string(must(os.ReadFile("../../README.md"))), "```python\n")
	source, _, _ = strings.Cut(source, "```")
	slowPrint := fmt.Sprintf("import builtins, sys, time\n"+
		"def print(*words, flush): time.sleep(%f); builtins.print(*words, file=sys.stderr, flush=flush)\n", job.Seconds())
	path := filepath.Join(c.t.TempDir(), "worker.py")
	source = slowPrint + strings.ReplaceAll(source, "127.0.0.1:9092", c.bootstrap())
	check(c.t, os.WriteFile(path, []byte(source), 0o600))
	return must(filepath.Rel(must(filepath.Abs("testdata")), path))
}

// startThreeOfEither is startEither with three brokers.
func startThreeOfEither(t *testing.T) *cluster {
	if !*onKafka {
		return start(t, false)
	}
	t.Parallel()
	stage := harness.New("", t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	c := &cluster{t: t}
	for _, n := range must(realkafka.StartCluster(t.Context(), stage, 3)) {
		c.brokers = append(c.brokers, n.Address)
	}
	return c
}

func (c *cluster) createJobs(partitions int32) {
	c.createTopic("jobs", partitions)
	must(kafkatest.ConfigureGroup("workers", "share.auto.offset.reset", "earliest").RequestWith(c.context(), c.franz()))
}

// produceJobs spreads the values from 0 on evenly over the partitions, in batches of the given size.
func (c *cluster) produceJobs(jobs, partitions, batchSize int) {
	producer := c.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var records []*kgo.Record
	for i := range jobs {
		records = append(records, &kgo.Record{Topic: "jobs", Partition: int32(i % partitions), Value: fmt.Append(nil, i)})
	}
	for round := range slices.Chunk(records, batchSize*partitions) {
		check(c.t, producer.ProduceSync(c.context(), round...).FirstErr())
	}
}

// awaitShareMembers returns once so many members have partitions, and have had time to learn of them.
func (c *cluster) awaitShareMembers(want int) {
	admin, ctx := kadm.NewClient(c.franz()), c.context()
	c.eventually(ctx, func() error {
		groups, err := admin.DescribeShareGroups(ctx, "workers")
		isUnassigned := func(m kadm.ShareGroupMember) bool { return len(m.Assignment) == 0 }
		if got := len(slices.DeleteFunc(groups["workers"].Members, isUnassigned)); err == nil && got != want {
			return fmt.Errorf("%d of %d members have partitions", got, want)
		}
		return err
	})
	const heartbeatInterval = 5 * time.Second
	harness.Sleep(ctx, heartbeatInterval+time.Second)
}

// awaitNoShareLag returns once the group has accepted or dropped every record.
func (c *cluster) awaitNoShareLag(ctx context.Context, partitions int) {
	admin := kadm.NewClient(c.franz())
	c.eventually(ctx, func() error {
		groups, err := admin.DescribeShareGroupOffsets(ctx, "workers")
		for p := range int32(partitions) {
			if got, found := groups["workers"].Offsets.Lookup("jobs", p); err == nil && (!found || got.Lag != 0) {
				return fmt.Errorf("partition %d has %+v", p, got)
			}
		}
		return err
	})
}

// shareJobs is a case in which every job must run exactly once, and every worker must get its part of them.
type shareJobs struct {
	shareWorker
	workers, partitions, jobs int
	batchSize                 int  // Kafka delivers whole batches
	isWaiting                 bool // the jobs are there before the workers
}

func TestIntegrationShareWorkers(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	cases := map[string]shareJobs{
		"java renews":       {shareWorker{"java", 20 * ms, 0, true}, 3, 3, 90, 10, false},
		"java renews alone": {shareWorker{"java", 20 * ms, 0, true}, 1, 3, 90, 30, true},
		"readme":            {shareWorker{"readme", 500 * ms, 0, false}, 1, 1, 80, 1, true},
		"franz waiting":     {shareWorker{"franz", 150 * ms, 0, false}, 3, 3, 360, 120, true},
		"franz six":         {shareWorker{"franz", 150 * ms, 0, false}, 3, 6, 360, 60, false},
	}
	for _, client := range []string{"franz", "java", "python"} {
		cases[client+" long"] = shareJobs{shareWorker{client, 12 * time.Second, 1, false}, 3, 3, 12, 1, false}
		cases[client+" short"] = shareJobs{shareWorker{client, 150 * ms, 0, false}, 3, 3, 360, 120, false}
	}
	for name, jobs := range cases {
		t.Run(name, jobs.run)
	}
}

func (s shareJobs) run(t *testing.T) {
	c := startThreeOfEither(t)
	c.createJobs(int32(s.partitions))
	if s.isWaiting {
		c.produceJobs(s.jobs, s.partitions, s.batchSize)
	}
	var workers []handledBy
	for range s.workers {
		workers = append(workers, c.startWorker(s.shareWorker))
	}
	if !s.isWaiting {
		c.awaitShareMembers(s.workers)
	}
	began := time.Now()
	if !s.isWaiting {
		c.produceJobs(s.jobs, s.partitions, s.batchSize)
	}
	// The time is only reported. The deadline leaves room for two more deliveries of each record.
	ctx, cancel := context.WithTimeout(t.Context(), s.job*time.Duration(s.jobs/s.workers)+90*time.Second)
	defer cancel()
	defer func() { s.judge(t, workers, time.Since(began)) }()
	c.awaitNoShareLag(ctx, s.partitions)
}

func (s shareJobs) judge(t *testing.T, workers []handledBy, took time.Duration) {
	var all []string
	var counts []int
	for _, handled := range workers {
		values := handled()
		all = append(all, values...)
		counts = append(counts, len(values))
	}
	t.Logf("%d calls for %d jobs in %.1f s, by worker %v", len(all), s.jobs, took.Seconds(), counts)
	slices.Sort(all)
	if distinct := len(slices.Compact(all)); len(all) != s.jobs || distinct != s.jobs {
		t.Errorf("want one call for each job; %d jobs had any", distinct)
	}
	if slices.Min(counts) == 0 {
		t.Error("a worker has idled")
	}
}

func TestIntegrationShareKeysWhileANodeStops(t *testing.T) {
	t.Parallel()
	t.Run("the node waits for a job", func(t *testing.T) { stopNodeDuringStep(t, 12*time.Second, "1 2 3") })
	t.Run("the lock of a long job expires", func(t *testing.T) { stopNodeDuringStep(t, 20*time.Second, "1 1 2 3") })
}

// stopNodeDuringStep stops the node that has delivered the first of a key's three steps. Only that call takes time.
func stopNodeDuringStep(t *testing.T, job time.Duration, want string) {
	c := start(t, false)
	c.createJobs(1)
	check(t, c.CLI().RunAll(c.context(), "subscription create jobs/workers --mode shared --key-ordered"))
	var applied valueLog
	var hasBegun atomic.Bool
	for range 2 {
		c.pollWithFranz(0, func(value string) {
			if !hasBegun.Swap(true) {
				harness.Sleep(t.Context(), job)
			}
			applied.add(value)
		})
	}
	c.awaitShareMembers(2)
	leader := slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return len(c.LedBy(c.context(), "jobs", n.ID)) > 0 })
	step := func(value string) *kgo.Record {
		return &kgo.Record{Topic: "jobs", Key: []byte("k"), Value: []byte(value)}
	}
	check(t, c.franz().ProduceSync(c.context(), step("1"), step("2"), step("3")).FirstErr())
	for ctx := c.context(); !hasBegun.Load() && ctx.Err() == nil; {
		harness.Sleep(ctx, 10*time.Millisecond)
	}
	began := time.Now()
	check(t, c.Nodes[leader].Stop())
	c.awaitNoShareLag(c.context(), 1)
	t.Logf("the key was finished after %.1f s", time.Since(began).Seconds())
	harness.Sleep(t.Context(), job-time.Since(began)+time.Second) // the first call may still be running
	if got := strings.Join(applied.values(), " "); got != want {
		t.Errorf("the handlers applied %s, want %s", got, want)
	}
}

// The simulator has no Kafka listener and no real client, so only this shows which acknowledgements a client drops.
func TestIntegrationShareKeysWhileLeadersMove(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"franz", "java", "python"} {
		t.Run(client, func(t *testing.T) { moveLeadersDuringJobs(t, client) })
	}
}

// moveLeadersDuringJobs keeps the workers busy through a rolling restart. Partitions move between the other nodes just
// before each stop, as they do when a restarted node gets its partitions back. No job may run twice.
func moveLeadersDuringJobs(t *testing.T, client string) {
	const partitions, keys = 6, 12
	c := start(t, false)
	c.createJobs(partitions)
	check(t, c.CLI().RunAll(c.context(), "subscription create jobs/workers --mode shared --key-ordered"))
	s := shareJobs{shareWorker: shareWorker{client: client, job: 200 * time.Millisecond}}
	workers := []handledBy{c.startWorker(s.shareWorker), c.startWorker(s.shareWorker)}
	c.awaitShareMembers(len(workers))

	began, producer := time.Now(), c.franz()
	for i, n := range c.Nodes {
		var records []*kgo.Record
		for range 4 * keys {
			key := fmt.Append(nil, s.jobs%keys)
			records = append(records, &kgo.Record{Topic: "jobs", Key: key, Value: fmt.Append(nil, s.jobs)})
			s.jobs++
		}
		check(t, producer.ProduceSync(c.context(), records...).FirstErr())
		c.swapLeaders(c.Nodes[(i+1)%len(c.Nodes)], c.Nodes[(i+2)%len(c.Nodes)])
		check(t, n.Stop())
		check(t, n.Start(c.context()))
		check(t, c.AwaitWhole(c.context(), stepTimeout, nil))
	}
	c.awaitNoShareLag(c.context(), partitions)
	s.judge(t, workers, time.Since(began))
}

// swapLeaders gives each of two nodes the partitions of "jobs" that the other one leads.
func (c *cluster) swapLeaders(a, b *harness.Node) {
	ctx := c.context()
	gets := map[*harness.Node][]uint32{a: c.LedBy(ctx, "jobs", b.ID), b: c.LedBy(ctx, "jobs", a.ID)}
	for n, partitions := range gets {
		for _, p := range partitions {
			transfer := &tapedeckv1.TransferLeaderRequest{Topic: "jobs", Partition: p, ToNode: n.ID}
			c.eventually(ctx, func() error { return n.Client.TransferLeader(ctx, transfer) })
		}
	}
}
