package session

import (
	"iter"
	"math"

	"github.com/tapedeck/tapedeck/core/model"
)

// With ConsumerConfig.Prefetch, a held message is waiting until Start admits it. The consumer pulls only while its
// handlers have capacity for more waiting messages, and in shared mode gives back those that wait too long.

// prefetcher decides when the handlers need a pull, and of how many messages.
type prefetcher struct {
	cfg    *ConsumerConfig
	buffer *buffer

	speed      *prefetchEstimator // nil without ConsumerConfig.Prefetch
	blocked    int                // the waiting messages that do not count, as of the last Poll
	hasFewRuns bool               // likewise; fewer partitions or keys have such messages than there are handlers
	isFull     bool               // likewise; see batchSizer.keepBusy
	// pullAt is the earliest pull after messages were given back beside an idle handler, or it would get them again.
	pullAt model.Mono
}

func newPrefetcher(cfg *ConsumerConfig, b *buffer) prefetcher {
	p := prefetcher{cfg: cfg, buffer: b}
	if cfg.Prefetch && cfg.Handover {
		p.speed = newPrefetchEstimator(cfg.Concurrency, 1)
	}
	return p
}

// room returns how many more messages the handlers have capacity for. It can be negative.
func (p *prefetcher) room() int {
	if p.speed == nil {
		return math.MaxInt32
	}
	return p.speed.capacity() - p.startable()
}

// startable counts the waiting messages that take up the handlers' capacity.
func (p *prefetcher) startable() int { return max(0, p.buffer.waiting()-p.blocked) }

// readyAt returns when the handlers need a pull.
func (p *prefetcher) readyAt() model.Mono {
	if p.speed == nil {
		return 0
	}
	isFull := p.isFull && p.speed.Idle() == 0
	needsOtherKeys := p.hasFewRuns && p.room() > 0
	if !isFull && (needsOtherKeys || p.speed.needsPull(p.startable())) {
		return p.pullAt
	}
	return p.speed.NextDue()
}

// recount counts the waiting messages, but at most one handler's share of each partition or key.
// A blocked one would otherwise use up the capacity of the other handlers.
func (p *prefetcher) recount(now model.Mono, runs iter.Seq[orderedRun]) {
	p.blocked = 0
	p.buffer.parked = 0
	p.hasFewRuns = false
	keepsOrder := !p.cfg.Shared || p.cfg.KeyOrdered
	canBeBlocked := p.speed.Handlers() > 1 || len(p.cfg.Parked) > 0
	if !keepsOrder || !canBeBlocked || p.buffer.waiting() <= 0 {
		return
	}
	share := p.speed.Share()
	messages, occupied := 0, 0
	for run := range runs {
		if p.cfg.Parked[run.partition] {
			// In ordered mode, the coordinator keeps them from filling the buffer.
			if p.cfg.Shared {
				p.buffer.parked += run.waiting
			}
			continue
		}
		n := run.startable(now, share)
		messages += n
		occupied += min(n, 1)
	}
	p.blocked = p.buffer.waiting() - messages
	p.hasFewRuns = occupied < p.speed.Handlers()
}

// SetHandlers replaces ConsumerConfig.Concurrency as the number of handlers to prefetch for. Call it before Poll.
func (c *Consumer) SetHandlers(n int) {
	if speed := c.prefetch.speed; speed != nil {
		c.prefetch.speed = newPrefetchEstimator(n, speed.Batch())
	}
}

// BeginCall says that a handler is called with messages that Start has admitted.
func (c *Consumer) BeginCall(now model.Mono) {
	if speed := c.prefetch.speed; speed != nil {
		speed.Begin(now)
	}
}

// EndCall says that a call has ended, or is no longer waited for. began is the time that BeginCall or StartNext got.
func (c *Consumer) EndCall(now, began model.Mono, messages int) {
	if speed := c.prefetch.speed; speed != nil {
		speed.End(now, began, messages)
		c.prefetch.pullAt = 0
	}
}

// refreshPrefetch precedes the decisions of a Poll.
func (c *Consumer) refreshPrefetch(now model.Mono) {
	speed := c.prefetch.speed
	if speed == nil {
		return
	}
	speed.Refresh(now)
	if c.returnReady() <= now {
		returned, besideIdle := c.returner.collect(now, speed)
		c.nacks.add(returned...)
		if besideIdle {
			c.prefetch.pullAt = now.Add(PrefetchTarget)
		}
	}
	c.prefetch.isFull = c.batches.keepBusy(speed, &c.shared.held)
	c.prefetch.recount(now, c.runs)
}

// runs yields the runs of the held messages, in no order.
func (c *Consumer) runs(yield func(orderedRun) bool) {
	if c.cfg.Shared {
		c.shared.runs(c.batches.isOn(), yield)
	} else {
		c.ordered.runs(yield)
	}
}

// orderKey names messages that one handler at a time can work on.
type orderKey struct {
	partition model.Partition
	key       uint32
}

// orderedRun is the held messages of one orderKey.
type orderedRun struct {
	partition        model.Partition
	waiting, running int
	startedAt        model.Mono // of the latest running one
}

// startable returns how many of its waiting messages a handler can be expected to start soon.
func (r orderedRun) startable(now model.Mono, share int) int {
	if isBlocked := r.running > 0 && now.Sub(r.startedAt) >= PrefetchTarget; isBlocked {
		return 0
	}
	return max(0, min(r.waiting, share-r.running))
}

func (m *orderedMessages) runs(yield func(orderedRun) bool) {
	for _, t := range m.order {
		running := m.handlers.of(t.partition).countRunning()
		if !yield(orderedRun{t.partition, len(t.handed) - running, running, t.startedAt}) {
			return
		}
	}
}

func (m *sharedMessages) runs(hasBatches bool, yield func(orderedRun) bool) {
	byKey := map[orderKey]orderedRun{}
	for at, h := range m.held.all {
		key := orderKey{at.partition, h.key}
		switch {
		case h.void:
			continue
		case hasBatches: // a partition has one batch at a time
			key.key = 0
		case h.key == keyless:
			if h.startedAt == 0 && !yield(orderedRun{partition: at.partition, waiting: 1}) {
				return
			}
			continue
		}
		run := byKey[key]
		run.partition = at.partition
		if h.startedAt == 0 {
			run.waiting++
		} else {
			run.running++
			run.startedAt = max(run.startedAt, h.startedAt)
		}
		byKey[key] = run
	}
	for _, run := range byKey { // order: the caller only sums them up
		if !yield(run) {
			return
		}
	}
}
