package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// returnInterval is how often a consumer whose handlers are all busy looks for messages to give back.
const returnInterval = 500 * time.Millisecond

// returner selects the messages of a shared subscription that wait too long for a handler, so that other members get
// them. That uses no attempt.
type returner struct {
	cfg      *ConsumerConfig
	buffer   *buffer
	handlers *handlers
	shared   *sharedMessages
	batches  *batchSizer

	isAllowed bool       // see call.Assignment.AcceptsUnstarted
	at        model.Mono // of the next look
}

// returnReady is when to look for messages to give back.
func (c *Consumer) returnReady() model.Mono {
	if c.prefetch.speed == nil || c.departure.hasBegun || c.drain != nil {
		return model.Never
	}
	return c.returner.readyAt(c.prefetch.speed)
}

func (r *returner) readyAt(speed *prefetchEstimator) model.Mono {
	if !r.isAllowed || !r.cfg.Shared || r.buffer.waiting() <= 0 {
		return model.Never
	}
	// While a handler is idle, only their order holds messages back. With key order, a partition has one batch at a
	// time, so an idle handler does not help its other keys.
	waitsForBatch := r.batches.isOn() && r.cfg.KeyOrdered && r.buffer.started > 0
	if speed.Idle() > 0 && !waitsForBatch {
		return model.Never
	}
	return r.at
}

// collect forgets the messages that have waited too long, or would, and returns their nacks. besideIdle says that
// it did so although a handler is idle.
func (r *returner) collect(now model.Mono, speed *prefetchEstimator) (nacks []named, besideIdle bool) {
	r.at = now.Add(returnInterval)
	maxWait := MaxWait
	if speed.isStalled() {
		maxWait = 0
	}
	// The later messages of a returned key must follow it. A key that is running moves when its handler has ended.
	isReturned := map[orderKey]bool{}
	isBlocked := r.partitionsInLongBatches(now, speed)
	callsLeft := float64(speed.Calls()) * float64(MaxWait/PrefetchTarget)
	for at, h := range r.shared.held.all {
		key, hasKey := orderKey{at.partition, h.key}, h.key != keyless
		if h.startedAt != 0 || h.void {
			continue
		}
		hasIdleHandler := speed.Idle() > 0 && r.handlers.of(at.partition).countRunning() == 0
		callsLeft -= r.batches.smallCalls(h)
		isSurplus := callsLeft < 0 && h.batchLimit != batchlimitNone
		isLate := now.Sub(h.arrivedAt) >= maxWait || isSurplus || isBlocked[at.partition]
		if hasIdleHandler || (!isReturned[key] && !isLate) {
			continue
		}
		if hasKey && !isReturned[key] {
			isReturned[key] = true
			r.shared.back = append(r.shared.back, recall{at, holding{key: h.key}})
		}
		nacks = append(nacks, named{place: at, claim: h.claim, unstarted: true})
		r.shared.held.remove(at)
	}
	if len(nacks) == 0 {
		return nil, false
	}
	r.shared.dropUnheld()
	return nacks, len(isBlocked) > 0
}

// partitionsInLongBatches returns the key-ordered partitions whose batch keeps idle handlers from their other keys.
func (r *returner) partitionsInLongBatches(now model.Mono, speed *prefetchEstimator) map[model.Partition]bool {
	if !r.batches.isOn() || !r.cfg.KeyOrdered || speed.Idle() == 0 {
		return nil
	}
	isBlocked := map[model.Partition]bool{}
	for at, h := range r.shared.held.all {
		if h.startedAt != 0 && now.Sub(h.startedAt) >= PrefetchTarget {
			isBlocked[at.partition] = true
		}
	}
	return isBlocked
}
