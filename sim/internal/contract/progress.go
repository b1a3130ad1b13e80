package contract

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// A progress run has no script. The seed draws a subscription, workers and traffic (progress_plan.go), and then a few
// events (progress_events.go). Package progress judges the run every second.

const (
	tick = time.Second
	// maxRate and maxUnsettled bound the CPU time of a run, and keep it below the subscription's limits.
	maxRate      = 20 // messages per second
	maxUnsettled = 1500
	// hotKeyMessages exceeds the default buffer. They do not count toward maxUnsettled.
	hotKeyMessages = 2500
	// After eventBudget events of the simulator, nothing new happens in a run. After maxEvents, it ends.
	eventBudget = 5_000
	maxEvents   = 3 * eventBudget

	// failoverAfterEvery is the share of a run's events that a failover follows at once.
	failoverAfterEvery = 8
	// failoverTime bounds the effects of a failover: an election, and a lease or a session that ends after it.
	failoverTime = 12 * time.Second
	// slack is the time for a diagnosis to be read, and for the last failure to arrive.
	slack   = 5 * time.Second
	forever = time.Hour
)

type progressRun struct {
	*cluster
	plan    progressPlan
	monitor *progressMonitor
	// With streams of their own, the events and the traffic stay the same when the product makes other requests.
	events, traffic, failovers *random.Stream

	workers []progressWorker // those that neither leave nor have crashed
	all     []progressWorker

	publishEvery time.Duration // between two messages of the live traffic; 0: there is none
	publishedTo  time.Duration
	isInBurst    bool // every new message is bad
	lettersRead  model.Offset
	isStopped    bool // no node runs
	outageEnd    time.Duration
	// longLeasesEnd is when the leases of crashed subscribers end after a failover.
	longLeasesEnd time.Duration
	failedOverAt  time.Duration // when the coordinator last had a new leader at the latest
	judgedAt      time.Duration
	resumeAt      time.Duration // of a pause without an end; 0: none
}

func drawnProgress(c *cluster) {
	if hasShareWorkers(c.parent.Opts.Seed) {
		drawnShareProgress(c)
		return
	}
	plan := drawProgressPlan(c.rand, c.parent.Opts.Seed)
	c.startProgressRun(plan).drawEvents()
}

func (r *progressRun) drawEvents() {
	if r.plan.opening != nil {
		r.observe(r.events.Between(tick, 3*tick))
		r.begin(*r.plan.opening)
	}
	for range r.events.IntN(4) + 2 {
		r.observe(r.events.Between(tick, 10*tick))
		if len(r.plan.events) > 0 && !r.isOverBudget() {
			r.begin(random.Pick(r.events, r.plan.events...))
		}
	}
	r.finishRun()
}

func (r *progressRun) begin(event progressEvent) {
	r.Trace.Say(r.Loop.Now, "all", world.KindPhase, "%s", event.name)
	event.run(r)
	// The coordinator's next leader must continue whatever the event has started.
	if r.failovers.IntN(failoverAfterEvery) == 0 && !r.isOverBudget() {
		r.observe(tick)
		r.Trace.Say(r.Loop.Now, "all", world.KindPhase, "the coordinator fails over after that")
		r.failOver()
	}
}

func (c *cluster) startProgressRun(plan progressPlan) *progressRun {
	c.options.Nodes = plan.nodes
	c.options.Harm.MixedSettings = 0 // it lowers the limit of acked ranges
	if c.parent.Opts.Seed%3 == 0 {
		// A call that its node repeats must not leave messages with a member that never got them.
		c.options.Choices = config.Choices{choice.AskedAgain: choice.Sites()[choice.AskedAgain]}
	}
	c.create()
	c.Invariants.AuditEvery = 0
	c.startNodes()
	replicated := model.TopicSettings{Replicas: uint32(plan.nodes)}
	c.admin(&call.CreateTopic{Name: "t", Partitions: uint32(plan.partitions), Settings: replicated})
	if topic := plan.settings.DeadLetterTopic; topic != "" {
		c.admin(&call.CreateTopic{Name: topic, Partitions: 1, Settings: replicated})
	}
	c.subscribeExactly("s", plan.settings)
	c.settle()
	c.Trace.Say(c.Loop.Now, "all", world.KindPhase, "%v", &plan)

	r := &progressRun{cluster: c, plan: plan, publishedTo: c.Loop.Now, events: c.Stream("progress events"),
		traffic: c.Stream("progress traffic"), failovers: c.Stream("progress failovers")}
	r.monitor = newProgressMonitor(progressConfig{
		Settings: plan.settings,
		Now:      func() time.Duration { return c.Loop.Now },
		Owner: func(p model.Partition) model.MemberID {
			state, _ := c.Invariants.SubscriptionPartition(sub, p)
			return state.Owner
		},
		Violate: func(invariant, format string, args ...any) {
			c.Violate(invariant, "%s (%v)", fmt.Sprintf(format, args...), &plan)
		},
	}, plan.partitions)
	if plan.load > 0 {
		messagesAtOnce := plan.workers * plan.handlers * max(plan.maxBatch, 1)
		r.publishEvery = max(plan.job*100/time.Duration(plan.load*messagesAtOnce), time.Second/maxRate)
	}
	if plan.hasHotKey {
		r.publishKeys(0, slices.Repeat([]string{"0"}, hotKeyMessages), func() bool { return false })
	}
	r.publishMixed(plan.backlog)
	for range plan.workers {
		r.addWorker()
	}
	return r
}

// finishRun waits until a stall that the last event has caused would be a violation.
func (r *progressRun) finishRun() {
	for (r.monitor.inOutage() || r.monitor.isPaused()) && r.Loop.Ran < maxEvents {
		r.observe(tick)
	}
	r.observe(maxWait + 2*slack)

	const checksPerDeadline = int(maxWait / tick)
	if r.monitor.Coverage.Backlog >= checksPerDeadline {
		r.Probe("progress checked with waiting work")
	}
	if r.monitor.Coverage.Startable >= checksPerDeadline {
		r.Probe("progress checked with startable work")
	}
	for _, w := range r.all {
		w.state().isDead = true
	}
	r.admin(&call.DeleteSubscription{Subscription: sub})
}

func (r *progressRun) isOverBudget() bool { return r.Loop.Ran > eventBudget }

// observe lets time pass, with live traffic and checks.
func (r *progressRun) observe(d time.Duration) {
	for end := r.Loop.Now + d; r.Loop.Now < end && r.Loop.Ran < maxEvents; {
		r.publishLiveTraffic()
		r.wait(r.traffic.Between(tick*9/10, tick))
		r.readDeadLetters()
		r.monitor.Check()
		r.judgeDiagnosis()
		r.require(true, "") // it ends the run after a violation
		if r.resumeAt != 0 && r.Loop.Now >= r.resumeAt {
			r.resume()
		}
		if r.monitor.inOutage() {
			r.observeOutage()
		}
	}
}

func (r *progressRun) observeOutage() {
	switch {
	case r.Loop.Now >= r.outageEnd:
		r.monitor.endOutage()
	case r.monitor.hasBreaker() && r.subscription().Description.Health.Breaker.State == call.BreakerOpen:
		r.monitor.breakerIsOpen()
	}
}

func (r *progressRun) addWorker() {
	cfg := progressMemberConfig{ID: model.MemberID(fmt.Sprint("worker-", len(r.all)+1)), Handlers: r.plan.handlers,
		MaxBatch: r.plan.maxBatch}
	slowdown := 1
	if r.plan.hasUnequal {
		slowdown = random.Pick(r.events, 1, 1, 1, 10)
		cfg.Handlers = random.Pick(r.events, cfg.Handlers, cfg.Handlers, 1, 4)
		// A hot key fills the buffer of a worker that prefetches by count.
		cfg.KeepsPrefetched = r.events.IntN(4) == 0 && !r.plan.hasHotKey
	}
	var w progressWorker
	if r.plan.usesPubSub {
		w = r.newSubscriber(cfg, slowdown)
	} else {
		w = r.newWorker(cfg, slowdown)
	}
	r.workers = append(r.workers, w)
	r.all = append(r.all, w)
	w.step()
}

// delivered returns the monitor's record of a message that a foreign client has received.
func (r *progressRun) delivered(m clientlib.Message) *progressMessage {
	truth := r.monitor.Message(m.At.Partition, m.At.Offset)
	truth.WasReturned = truth.WasReturned || m.Attempt > 1
	return truth
}

func (r *progressRun) drawCallTime(willFail bool) time.Duration {
	if willFail && r.plan.failsFast {
		return min(r.plan.job, time.Millisecond)
	}
	return r.rand.About(r.plan.job)
}

func (r *progressRun) publishLiveTraffic() {
	if r.publishEvery == 0 || r.isOverBudget() {
		return
	}
	due := int((r.Loop.Now - r.publishedTo) / r.publishEvery)
	r.publishedTo += time.Duration(due) * r.publishEvery
	r.publishMixed(due)
}

// publishMixed publishes messages with the plan's share of bad ones.
func (r *progressRun) publishMixed(n int) {
	r.publishAll(n, func() bool {
		return r.isInBurst || (r.plan.badEvery > 0 && r.traffic.IntN(r.plan.badEvery) == 0)
	})
}

// publishAll publishes messages with any keys.
func (r *progressRun) publishAll(n int, isBad func() bool) {
	room := maxUnsettled
	if r.plan.hasHotKey {
		room += hotKeyMessages
	}
	for range r.monitor.Unsettled {
		room--
	}
	keys := make([][]string, r.plan.partitions)
	for range min(n, room) {
		key := r.traffic.IntN(r.plan.keys)
		p := key % r.plan.partitions
		keys[p] = append(keys[p], strconv.Itoa(key))
	}
	for p, keys := range keys {
		if len(keys) > 0 {
			r.publishKeys(model.Partition(p), keys, isBad)
		}
	}
}

// publishKeys publishes one message for each key. No node fails meanwhile, so their offsets are known in advance.
func (r *progressRun) publishKeys(p model.Partition, keys []string, isBad func() bool) {
	var last *progressMessage
	messages := r.keyed(len(keys), func(i int) string {
		last = r.monitor.Publish(p, keys[i], isBad())
		return keys[i]
	})
	results := r.must(publishTo(p, messages...)).(*call.PublishResult).Results
	r.equal("the last published offset", results[len(results)-1].Offset, last.Offset)
}

func (r *progressRun) readDeadLetters() {
	topic := r.plan.settings.DeadLetterTopic
	hasMore := func(n *world.Node) bool { return n.LocalLog(topic, 0).End > r.lettersRead }
	if topic == "" || !slices.ContainsFunc(r.Nodes, hasMore) {
		return
	}
	fetched := r.must(&call.Fetch{Topic: topic, Offset: r.lettersRead}).(*call.FetchResult)
	r.lettersRead = fetched.Next
	for _, v := range fetched.Batches {
		letters, err := v.Messages(world.Decompress)
		r.require(err == nil, "fetching %s: %v", topic, err)
		for _, letter := range letters {
			origin, cause := originOf(letter)
			r.monitor.deadLetter(r.monitor.Message(origin.Partition, origin.Offset), cause)
		}
	}
}

// originOf returns the position of a dead letter's message, and why it was given up.
func originOf(letter batch.Message) (origin call.PartitionOffset, cause string) {
	value := func(name string) string {
		i := slices.IndexFunc(letter.Attributes, func(a batch.Attribute) bool { return a.Name == name })
		return letter.Attributes[i].Value
	}
	p, _ := strconv.Atoi(value(subscription.AttributePartition))
	o, _ := strconv.Atoi(value(subscription.AttributeOffset))
	origin = call.PartitionOffset{Partition: model.Partition(p), Offset: model.Offset(o)}
	return origin, value(subscription.AttributeCause)
}
