//go:build integration

package progresstest

import (
	"slices"
	"sync"
	"testing"
	"time"
)

var (
	// competing are the variants in which any member may take a message.
	competing = []variant{{golang, shared}, {golang, keyOrdered}, {typescript, shared}, {typescript, keyOrdered}}
	clients   = append([]variant{{golang, ordered}, {typescript, ordered}}, competing...)
	inOrder   = clients[:2]
	pushed    = withPush[:2]
	withPush  = append([]variant{{push, shared}, {push, keyOrdered}}, clients...)
)

// scenario is played once for each variant, as the subtest NAME/CONSUMER/MODE.
type scenario struct {
	name     string
	variants []variant
	load     load
	play     func(*testCase)
}

const (
	second   = time.Second
	shortJob = 10 * time.Millisecond
	longJob  = 45 * time.Second
)

var (
	badBurst  = burst{bad, 300, 6 * time.Second}
	goodBurst = burst{good, 100, 2 * time.Second}
)

// stalls take under a minute each, and little CPU time.
var stalls = []scenario{
	{"bad-300", withPush, light, badMessages(badBurst, goodBurst)},
	{"bad-twice", withPush, light, badMessages(badBurst, goodBurst, badBurst)},
	{"few-bad", withPush, light, fewBadMessages(setup{partitions: 6})},
	{"broken", clients, light, brokenWorker},
	{"pause", clients, light, pauseBacklog(0)},
	{"pause-prefetched", clients, light, pauseBacklog(200)},
	{"batch", clients, light, badMessageInBatch},
}

// long scenarios mostly sleep. The slow worker's single job takes 450 seconds, and a second one would miss the limit.
var long = []scenario{
	{"45s-slow", competing, idle, backlog{job: longJob, messages: 20, keys: 15, hasSlowWorker: true}.play},
	{"45s-together", competing, idle, backlog{job: longJob, messages: 30, keys: 15}.play},
	{"45s-staggered", competing, idle, backlog{job: longJob, messages: 30, keys: 15, startEvery: 5 * time.Second}.play},
	{"outage-5m", withPush, idle, outage(5*time.Minute, worker{})},
	{"outage-10s", withPush, idle, outage(10*time.Second, worker{})},
	{"outage-exits", clients, light, outage(10*time.Second, worker{exits: true})},
	{"limited", pushed, idle, limitedMessage},
}

// The backlogs of the busy scenarios have an ideal time of 20 seconds.
var busy = []scenario{
	{"bad-5000", withPush, moderate, badMessages(burst{bad, 5000, 6 * time.Second}, goodBurst)},
	{"few-bad-16", inOrder, light, fewBadMessages(setup{partitions: 16})},
	{"few-bad-16-off", inOrder, light, fewBadMessages(setup{partitions: 16, lacksBreaker: true})},
	{"1s-together", competing, moderate, backlog{job: second, messages: 200, keys: 100}.play},
	{"1s-staggered", competing, moderate, backlog{job: second, messages: 155, keys: 100, startEvery: second}.play},
	{"1s-slow", competing, moderate, backlog{job: second, messages: 182, keys: 100, hasSlowWorker: true}.play},
	{"join", clients, heavy, joinOverloadedWorker},
	{"10ms-together", competing, full, backlog{job: shortJob, messages: 20_000, keys: 100}.play},
	{"10ms-staggered", competing, full, backlog{job: shortJob, messages: 15_500, keys: 100, startEvery: second}.play},
	{"10ms-slow", competing, full, backlog{job: shortJob, messages: 18_200, keys: 100, hasSlowWorker: true}.play},
}

// TestIntegrationProgress plays every scenario on one cluster.
func TestIntegrationProgress(t *testing.T) {
	startSite(t).play(t, slices.Concat(long, stalls, busy))
}

// TestIntegrationProgressSample plays the stalls for one variant, which changes every day.
func TestIntegrationProgressSample(t *testing.T) {
	today := clients[time.Now().YearDay()%len(clients)]
	sample := slices.Clone(stalls)
	for i := range sample {
		sample[i].variants = []variant{today}
	}
	startSite(t).play(t, sample)
}

// play starts the cases in order, each as soon as there is CPU time for it.
func (s *site) play(t *testing.T, scenarios []scenario) {
	var playing sync.WaitGroup
	for _, each := range scenarios {
		for _, v := range each.variants {
			release := s.reserveCPU(t, each.load, v)
			// The next case waits for this one's topic and process, which spreads the load of creating them.
			created := make(chan struct{})
			noteCreated := sync.OnceFunc(func() { close(created) })
			playing.Go(func() {
				defer release()
				defer noteCreated()
				t.Run(each.name+"/"+v.consumer+"/"+v.mode, func(t *testing.T) {
					each.play(newTestCase(t, s, v, noteCreated))
				})
			})
			<-created
		}
	}
	playing.Wait()
}
