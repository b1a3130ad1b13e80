//go:build integration

package handlertest

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/tools/released"
)

func TestIntegrationHandlers(t *testing.T)                { playTable(t) }
func TestIntegrationReleases(t *testing.T)                { playTable(t) }
func TestIntegrationPubsubHandlers(t *testing.T)          { playTable(t) }
func TestIntegrationPubsubUnreadMessages(t *testing.T)    { playTable(t) }
func TestIntegrationProgress(t *testing.T)                { playTable(t) }
func TestIntegrationProgressSample(t *testing.T)          { playTable(t) }
func TestIntegrationIncidents(t *testing.T)               { playTable(t) }
func TestIntegrationOutcomes(t *testing.T)                { playTable(t) }
func TestIntegrationOutage(t *testing.T)                  { playTable(t) }
func TestIntegrationLoss(t *testing.T)                    { playTable(t) }
func TestIntegrationCutLink(t *testing.T)                 { playTable(t) }
func TestIntegrationReadyMeansCaughtUp(t *testing.T)      { playTable(t) }
func TestIntegrationManySubscriptionsScrape(t *testing.T) { playTable(t) }

var lastRelease = int(released.Last().Version)

// table has the cases of each test.
var table = map[string][]group{
	"Handlers": {{site: siteConfig{isSecured: true}, rows: handlers, underFailovers: churn}},
	"Releases": {
		{name: "old-clients", site: siteConfig{isSecured: true, clientRelease: lastRelease}, underFailovers: churn,
			isParallel: true},
		{name: "old-nodes", site: siteConfig{isSecured: true, nodeRelease: lastRelease}, underFailovers: churn,
			isParallel: true},
	},
	"PubsubHandlers": {{underFailovers: []row{
		{"nacks", only(google, keyOrdered), idle, pubsubNacks},
		{"at-least-once", only(google, keyOrdered), idle, pubsubChurn(false)},
		{"exactly-once", only(google, keyOrdered), idle, pubsubChurn(true)},
	}}},
	"PubsubUnreadMessages": {{rows: []row{
		{"full", only(googlePython, keyOrdered), idle, pubsubFull},
		{"slow-link", []variant{{googleGo, keyOrdered}, {googlePython, keyOrdered}, {googleNode, keyOrdered}}, idle,
			pubsubSlowLink},
	}}},
	"Progress":       {{rows: slices.Concat(longStalls, stalls, backlogs)}},
	"ProgressSample": {{rows: withVariant(stalls, clients[time.Now().YearDay()%len(clients)])}},
	"Incidents":      {{site: siteConfig{isMonitored: true}, rows: incidents}},
	"Outcomes":       {{site: siteConfig{isMonitored: true}, rows: outcomes}},
	"Outage":         {{rows: single("crash", outageWithCrash)}},
	"Loss":           {{rows: single("unread", loseUnreadMessages)}},
	"CutLink": {
		{name: "3", site: siteConfig{hasLinks: true}, rows: single("cut", cutLink.play)},
		{name: "5", site: siteConfig{hasLinks: true, nodes: 5}, rows: single("cut", cutLink.play)},
		{name: "3", site: siteConfig{hasLinks: true}, rows: single("mtu", smallMTU.play)},
		{name: "5", site: siteConfig{hasLinks: true, nodes: 5}, rows: single("mtu", smallMTU.play)},
	},
	"ReadyMeansCaughtUp": {
		{name: "3", site: siteConfig{hasLinks: true}, rows: single("restart", restartBehindSlowLink)},
		{name: "5", site: siteConfig{hasLinks: true, nodes: 5}, rows: single("restart", restartBehindSlowLink)},
	},
	"ManySubscriptionsScrape": {{rows: single("alarms", scrapeManySubscriptions)}},
}

var (
	cutLink = linkIncident{pinned: 2, status: "n1 and n2 run, but cannot reach each other",
		begin: func(s *site) { s.links.Set("n1", "n2", harness.LinkFault{Cut: true}) }}
	smallMTU = linkIncident{pinned: 1, status: "check the MTU",
		begin: func(s *site) { s.setLinksOf("n2", harness.LinkFault{MTU: 1400}) }}
)

// handlers need nodes that stay up: they count attempts, or expect that no worker fails.
var handlers = []row{
	{"join", only(native, ordered, keyOrdered), idle, joinSlowMember("run")},
	{"join-batch", only(native, ordered), idle, joinSlowMember("batch")},
	{"concurrency", only(native, ordered), idle, hungHandlers},
	{"token", only(native, ordered), idle, tokenChange},
	{"recreate", only(native, ordered), idle, recreateTopic},
	{"poison-fail", only(native, eitherOrder), idle, poison(settings{Form: "run", Poison: "fail"})},
	{"poison-crash", only(native, eitherOrder), idle, poison(settings{Form: "loop", Poison: "crash"})},
	{"poison-exit", only(native, eitherOrder), idle, poison(settings{Form: "run", Poison: "exit"})},
	{"poison-hang", only(native, eitherOrder), idle, poison(settings{Form: "run", Poison: "hang", MaxExtensionMs: 1000})},
}

var churn = []row{{"churn", only(native, ordered, keyOrdered), idle, memberChurn}}

var (
	inOrder = []variant{{golang, ordered}, {typescript, ordered}}
	// competing are the variants in which any member may take a message.
	competing = []variant{{golang, shared}, {golang, keyOrdered}, {typescript, shared}, {typescript, keyOrdered}}
	// Each half of them has both clients and both modes.
	oneHalf   = []variant{{golang, shared}, {typescript, keyOrdered}}
	otherHalf = []variant{{golang, keyOrdered}, {typescript, shared}}

	clients  = slices.Concat(inOrder, competing)
	pushed   = only(push, shared, keyOrdered)
	withPush = slices.Concat(pushed, clients)

	badBurst  = burst{bad, 300, 6 * time.Second}
	goodBurst = burst{good, 100, 2 * time.Second}
)

// stalls take under a minute each. few-bad comes first, because with TypeScript it waits until it has the machine.
var stalls = []row{
	{"few-bad", withPush, heavy, fewBadMessages(setup{partitions: 6})},
	{"bad-300", withPush, light, badMessages(badBurst, goodBurst)},
	{"bad-twice", withPush, light, badMessages(badBurst, goodBurst, badBurst)},
	{"broken", clients, light, brokenBesideHealthyWorker},
	{"pause", clients, light, pauseBacklog(0)},
	{"pause-prefetched", clients, light, pauseBacklog(200)},
	{"batch", clients, light, badMessageInBatch},
}

const (
	job10ms = 10 * time.Millisecond
	job1s   = time.Second
	job45s  = 45 * time.Second
)

// longStalls mostly sleep. The slow worker's single job takes 450 seconds, and a second one would miss the limit.
var longStalls = []row{
	{"45s-slow", competing, idle, backlog{job: job45s, messages: 20, keys: 15, hasSlowWorker: true}.play},
	{"45s-together", competing, idle, backlog{job: job45s, messages: 30, keys: 15}.play},
	{"45s-staggered", competing, idle, backlog{job: job45s, messages: 30, keys: 15, startEvery: 5 * time.Second}.play},
	{"outage-5m", withPush, idle, twoOutages(5*time.Minute, settings{})},
	{"outage-10s", withPush, idle, twoOutages(10*time.Second, settings{})},
	{"outage-exits", clients, light, twoOutages(10*time.Second, settings{RestartsAtFailure: true})},
	{"limited", pushed, idle, limitedMessage},
}

// backlogs have an ideal time of 20 seconds. Between its two job times, each way to start has all competing variants.
var backlogs = []row{
	{"bad-5000", withPush, moderate, badMessages(burst{bad, 5000, 6 * time.Second}, goodBurst)},
	// It has more partitions than the breaker's budget. The second row is its control.
	{"few-bad-16", inOrder, heavy, fewBadMessages(setup{partitions: 16})},
	{"few-bad-16-off", inOrder, heavy, fewBadMessages(setup{partitions: 16, adjust: withoutBreaker})},
	{"1s-together", oneHalf, moderate, backlog{job: job1s, messages: 200, keys: 100}.play},
	{"1s-staggered", otherHalf, moderate, backlog{job: job1s, messages: 155, keys: 100, startEvery: time.Second}.play},
	{"1s-slow", oneHalf, moderate, backlog{job: job1s, messages: 182, keys: 100, hasSlowWorker: true}.play},
	{"join", clients, heavy, joinOverloadedWorker},
	{"10ms-together", otherHalf, full, backlog{job: job10ms, messages: 20_000, keys: 100}.play},
	{"10ms-staggered", oneHalf, full, backlog{job: job10ms, messages: 15_500, keys: 100, startEvery: time.Second}.play},
	{"10ms-slow", otherHalf, full, backlog{job: job10ms, messages: 18_200, keys: 100, hasSlowWorker: true}.play},
}

// incidents are those of docs/guides/failing-consumers.md. The long ones come first.
var incidents = []row{
	{"limit", inTurn(0, shared, keyOrdered), idle, stage(limit)},
	{"too-slow", inTurn(1, allModes...), idle, stage(tooSlow)},
	{"long-job", inTurn(2, allModes...), idle, stage(longJob)},
	{"nack-delay", inTurn(3, allModes...), idle, stage(nackDelay)},
	{"idle", inTurn(4, allModes...), idle, stage(idleConsumer)},
	{"no-consumer", inTurn(5, allModes...), idle, stage(noConsumer)},
	{"stuck-message", inTurn(6, ordered, keyOrdered), idle, stage(stuckMessage)},
	{"bad-job", inTurn(7, shared), idle, stage(badJob)},
	{"never-used", only(golang, ordered), idle, stage(neverUsed)},
	{"burst", inTurn(9, allModes...), idle, stage(burstOfJobs)},
	{"stuck-key", inTurn(10, keyOrdered), idle, stage(stuckKey)},
	// A skip cancels a native client's handler in another way in each mode.
	{"hung", slices.Concat(clients, only(googlePython, keyOrdered), only(push, shared)), idle, stage(hung)},
	{"timeout", only(push, keyOrdered), idle, stage(pushTimeout)},
	{"failing", inTurn(13, allModes...), idle, stage(failing)},
	{"breaker", inTurn(14, allModes...), idle, stage(openBreaker)},
	{"paused", inTurn(15, allModes...), idle, stage(paused)},
	{"dead-letter", inTurn(16, allModes...), idle, stage(deadLetter)},
	{"lost-dead-letter", only(golang, ordered), idle, loseDeadLetter},
}

// outcomes take longer than incidents, because a share of failures must last for over a minute.
var outcomes = []row{
	{"broken-worker", only(golang, ordered), idle, stage(brokenWorker)},
	{"partial-outage", only(golang, shared), idle, stage(partialOutage)},
	{"bad-tenant", only(golang, keyOrdered), idle, stage(badTenant)},
	{"full-of-long-jobs", only(googlePython, shared), idle, stage(fullOfLongJobs)},
	{"acks-from-buffer", only(googlePython, shared), idle, stage(acksFromBuffer)},
	{"hung", slices.Concat(only(golang, ordered, shared), only(typescript, ordered, shared)), idle,
		stage(hungBesideBuffer)},
	{"endless-nack", []variant{{golang, shared}, {typescript, ordered}}, idle, stage(endlessNack)},
}
