package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// progressPlan is what a seed draws for its progress run. The choices are independent, so that any two can meet.
type progressPlan struct {
	nodes      int
	partitions int
	keys       int
	settings   settings

	job        time.Duration // the mean time of a call
	failsFast  bool          // a failing call takes a millisecond
	workers    int           // at the start
	handlers   int           // of most workers
	maxBatch   int           // 0: no batches
	hasUnequal bool          // some workers are slower, have other concurrency or prefetch by count
	usesPubSub bool          // the workers are Google's subscribers

	backlog int // messages before the first worker starts
	// load is the rate of live traffic, in percent of what the first workers can handle.
	load      int
	hasHotKey bool // the first key begins with more messages than a buffer holds
	badEvery  int  // one in so many of those messages is bad; 0: none

	events  []progressEvent // to draw from
	opening *progressEvent  // the first event; nil: any
}

// drawProgressPlan favors rare combinations in consecutive seeds, so that a short sweep has them all.
func drawProgressPlan(s *random.Stream, seed uint64) progressPlan {
	const ms = time.Millisecond
	p := progressPlan{
		nodes:      random.Pick(s, 1, 1, 1, 3),
		partitions: random.Pick(s, 1, 1, 2, 4),
		keys:       random.Pick(s, 1, 4, 10, 10, 100, 1000),
		settings:   drawProgressSettings(s),
		job: random.Pick(s, 50*time.Microsecond, 10*ms, 50*ms, 300*ms, time.Second, time.Second, 2*time.Second,
			5*time.Second, 5*time.Second, 45*time.Second, 2*time.Minute),
		failsFast:  s.IntN(3) > 0,
		workers:    random.Pick(s, 1, 1, 2, 3),
		handlers:   random.Pick(s, 1, 1, 1, 2, 4, 8),
		maxBatch:   random.Pick(s, 0, 0, 0, 0, 0, 0, 10, 500),
		hasUnequal: s.IntN(2) == 0,
		backlog:    random.Pick(s, 0, 30, 100, 400, 400),
		load:       random.Pick(s, 0, 30, 150, 300, 1000),
		badEvery:   random.Pick(s, 0, 0, 0, 20, 200),
	}
	p.keys = max(p.keys, p.partitions)
	if seed%4 != 0 {
		p.settings.StuckAfter = progressStuckAfter
	}
	if p.backlog == 0 && p.load == 0 {
		p.load = 100
	}
	if p.maxBatch > 0 && p.badEvery == 0 {
		p.badEvery = 100
	}
	// A run that has only some kinds of events repeats them, and none undoes another's effect too soon.
	for _, e := range progressEvents {
		if s.IntN(100) < e.percent {
			p.events = append(p.events, e)
		}
	}
	switch seed % 5 {
	case 0:
		if seed%10 == 0 {
			p.usePubSub(s)
		} else if seed%20 == 5 {
			p.favorLostMessages(s)
		} else if seed%40 == 15 {
			p.favorHungHandler()
		}
	case 1:
		p.favorBreaker(s)
	case 2:
		p.favorBusyKeys(s)
	case 3:
		p.hasHotKey = p.settings.KeyOrdered && p.job >= time.Second
		if seed%20 == 3 {
			p.settings.StuckAfter = progressStuckAfter
			p.opening = &absenceEvent
		} else if seed%10 == 8 {
			p.opening = &pausedFailoverEvent
		}
	case 4:
		random.Pick(s, p.favorBrokenWorker, p.favorBrokenOwner, p.favorStalledWorker, p.favorStalledWorker,
			p.favorRecoveringWorker)(s)
	}
	return p
}

// usePubSub makes the workers Google's subscribers, most of which then stop under live traffic.
func (p *progressPlan) usePubSub(s *random.Stream) {
	p.usesPubSub = true
	p.settings.Mode = model.ModeShared
	p.settings.KeyOrdered = s.IntN(3) > 0
	p.settings.CircuitBreaker = model.Off // as if a Pub/Sub client had created it
	p.settings.MaxAttempts = 5
	p.settings.DeadLetterTopic = "dead"
	p.settings.AckDeadline = subscriberExtension
	p.settings.MinBackoff = time.Millisecond // without a retry policy
	p.settings.MaxBackoff = time.Millisecond
	p.keys = max(p.keys, random.Pick(s, 10, 1000, 1000))
	p.job = random.Pick(s, 50*time.Millisecond, 5*time.Second, 12*time.Second, 12*time.Second)
	p.workers = random.Pick(s, 3, maxWorkers, maxWorkers)
	p.handlers = random.Pick(s, 10, 100, 100)
	p.maxBatch = 0
	p.backlog = min(p.backlog, 30)
	p.load = random.Pick(s, 10, 30, 100)
	p.opening = random.Pick(s, &scaleDownEvent, &scaleDownEvent, &quietScaleDownEvent)
}

// favorBusyKeys makes it likely that a worker always holds every key when others join. That needs fewer keys than it
// prefetches messages, and a backlog of each.
func (p *progressPlan) favorBusyKeys(s *random.Stream) {
	p.settings.Mode = model.ModeShared
	p.settings.KeyOrdered = true
	p.keys = max(p.partitions, random.Pick(s, 3, 4, 10))
	p.job = random.Pick(s, 40*time.Millisecond, 60*time.Millisecond)
	p.workers = 1
	p.handlers = 1
	p.maxBatch = 0
	p.backlog = 800
	p.load = 0
	p.opening = &joinEvent
}

// favorBrokenWorker makes one worker fail every message, while the others are busy and nothing else fails.
func (p *progressPlan) favorBrokenWorker(s *random.Stream) {
	p.useBreaker(s)
	p.job = random.Pick(s, 50*time.Millisecond, max(p.job, time.Second))
	p.failsFast = true
	p.workers = random.Pick(s, 2, 3)
	p.backlog = 30
	p.load = random.Pick(s, 30, 100)
	p.badEvery = 0
	p.opening = &progressEvent{name: "a worker breaks", run: (*progressRun).breakWorker}
}

// favorBrokenOwner does so in ordered mode, for long enough that the worker must lose its partitions.
func (p *progressPlan) favorBrokenOwner(s *random.Stream) {
	p.favorBrokenWorker(s)
	p.settings.Mode = model.ModeOrdered
	p.settings.KeyOrdered = false
	p.partitions = p.workers
	p.keys = max(p.keys, p.partitions)
	p.job = time.Second
	p.opening = &progressEvent{name: "an owner breaks", run: func(r *progressRun) {
		r.breakWorker()
		r.observe(time.Minute)
	}}
}

// favorRecoveringWorker makes one worker fail a burst of long jobs and then work again, while the others are busy.
func (p *progressPlan) favorRecoveringWorker(s *random.Stream) {
	p.favorBrokenWorker(s)
	p.job = random.Pick(s, 5*time.Second, 45*time.Second, 2*time.Minute)
	p.failsFast = true
	p.hasUnequal = false
	p.maxBatch = 0
	p.handlers = 8
	p.backlog = 0
	p.load = 0
	p.opening = &progressEvent{name: "a worker breaks briefly", run: (*progressRun).breakWorkerBriefly}
}

// favorStalledWorker makes one worker slow down with a full prefetch, shortly before the others run out of work.
func (p *progressPlan) favorStalledWorker(s *random.Stream) {
	p.settings.Mode = model.ModeShared
	p.job = random.Pick(s, 200*time.Millisecond, 500*time.Millisecond)
	p.workers = random.Pick(s, 2, 3)
	p.handlers = 1
	p.maxBatch = 0
	p.backlog = 60
	p.load = 0
	p.opening = &progressEvent{name: "a worker stalls", run: (*progressRun).stallWorker}
}

// favorBreaker makes it likely that a breaker opens. That needs workers that have caught up, so that nothing succeeds
// during a burst, and enough keys for some to stay free.
func (p *progressPlan) favorBreaker(s *random.Stream) {
	p.useBreaker(s)
	p.job = min(p.job, random.Pick(s, 50*time.Millisecond, 300*time.Millisecond, time.Second))
	p.keys = max(p.keys, random.Pick(s, 100, 1000, 1000))
	p.backlog = random.Pick(s, 0, 0, 400)
	p.load = 30
	p.opening = random.Pick(s, &burstEvent, &outageEvent, &secondOutageEvent)
	p.events = append(p.events, burstEvent, outageEvent, secondOutageEvent)
}

func (p *progressPlan) useBreaker(s *random.Stream) {
	p.settings.CircuitBreaker = model.On
	p.settings.MaxAttempts = random.Pick[uint32](s, 2, 5, 5)
	p.settings.DeadLetterTopic = "dead"
}

func drawProgressSettings(s *random.Stream) settings {
	set := settings{
		Mode:           random.Pick(s, model.ModeOrdered, model.ModeShared, model.ModeShared, model.ModeShared),
		MaxAttempts:    random.Pick[uint32](s, 0, 1, 2, 5, 5, 5),
		CircuitBreaker: random.Pick(s, model.Off, model.On, model.On),
		AckDeadline:    model.DefaultAckDeadline,
		SessionTimeout: model.DefaultSessionTimeout,
		MinBackoff:     model.DefaultMinBackoff,
		MaxBackoff:     random.Pick(s, 5*time.Second, model.DefaultMaxBackoff),
	}
	set.KeyOrdered = set.Mode == model.ModeShared && s.IntN(2) == 0
	if set.MaxAttempts > 0 {
		set.DeadLetterTopic = "dead"
	}
	return set
}

// String describes the plan for a failure's message.
func (p *progressPlan) String() string {
	s := &p.settings
	mode := "ordered"
	if s.KeyOrdered {
		mode = fmt.Sprintf("key order with %d keys", p.keys)
	} else if s.Mode == model.ModeShared {
		mode = "shared"
	}
	if p.usesPubSub {
		mode = "Pub/Sub, " + mode
	}
	return fmt.Sprintf("%s, %d partitions, %d attempts, breaker %v, jobs of %v, %d handlers, batches of %d", mode,
		p.partitions, s.MaxAttempts, s.CircuitBreaker, p.job, p.handlers, max(p.maxBatch, 1))
}
