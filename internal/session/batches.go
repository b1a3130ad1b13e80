package session

import (
	"github.com/tapedeck/tapedeck/core/call"
)

// A batch consumer pulls full batches, but handles the messages of a failed one in smaller ones. Each message gets its
// limit when it arrives. Such a message takes more of a handler's time, so the prefetch also counts it in calls.

// batchSizer gives messages their batch limits.
type batchSizer struct {
	limiter *batchLimiter // nil without HandleBatchesOf
}

// isOn reports whether one call of the driver's handler can have several messages, also of several partitions.
func (b *batchSizer) isOn() bool { return b.limiter != nil }

// limit precedes the arrival of messages. It reports whether one of them has got a limit.
func (b *batchSizer) limit(ds []Delivery) (hasLimited bool) {
	for i := 0; b.isOn() && i < len(ds); i++ {
		d := &ds[i]
		d.batchLimit = b.limiter.Limit(d.Partition, d.Offset, d.Attempt)
		hasLimited = hasLimited || d.batchLimit != batchlimitNone
	}
	return hasLimited
}

func (b *batchSizer) end(ds []*Delivery, hasFailed bool) {
	if !b.isOn() {
		return
	}
	var failed []call.PartitionOffset
	limited := 0
	for _, d := range ds {
		if hasFailed {
			failed = append(failed, call.PartitionOffset{Partition: d.Partition, Offset: d.Offset})
		} else if d.batchLimit != batchlimitNone {
			limited++
		}
	}
	if hasFailed {
		b.limiter.Failed(failed)
	} else {
		b.limiter.Succeeded(limited)
	}
}

// smallCalls returns the part of a call that a waiting message with a batch limit takes, and 0 for any other.
func (b *batchSizer) smallCalls(h *holding) float64 {
	if h.batchLimit == batchlimitNone || h.startedAt != 0 || h.void {
		return 0
	}
	return 1 / float64(h.batchLimit.Size(b.limiter.Floor()))
}

// keepBusy reports whether the limited messages of a shared subscription alone keep the handlers busy.
func (b *batchSizer) keepBusy(speed *prefetchEstimator, held *holdings) bool {
	if !b.isOn() || speed.Idle() > 0 {
		return false
	}
	calls := 0.0
	for _, h := range held.all {
		calls += b.smallCalls(h)
	}
	return calls >= float64(speed.Calls())
}

// HandleBatchesOf says that the driver's handler takes batches. The driver must obey Delivery.BatchLimit and call
// EndBatch. With ConsumerConfig.Prefetch, each handler has room for a full batch. Call it before Poll.
func (c *Consumer) HandleBatchesOf(maxMessages int) {
	c.batches.limiter = newBatchLimiter(maxMessages, c.cfg.MaxAttempts)
	if speed := c.prefetch.speed; speed != nil {
		c.prefetch.speed = newPrefetchEstimator(speed.Handlers(), maxMessages)
	}
}

// SetMaxAttempts follows a change of the subscription's attempt limit.
func (c *Consumer) SetMaxAttempts(n uint32) {
	c.cfg.MaxAttempts = n
	if c.batches.isOn() {
		c.batches.limiter.setMaxAttempts(n)
	}
}

// EndBatch takes the messages that a handler's call has left unsettled, before the driver acks or nacks them.
func (c *Consumer) EndBatch(ds []*Delivery, hasFailed bool) { c.batches.end(ds, hasFailed) }

// BatchFloor returns the size to which successes have let limited batches grow again. Only EndBatch changes it.
func (c *Consumer) BatchFloor() int {
	if !c.batches.isOn() {
		return 0
	}
	return c.batches.limiter.Floor()
}

// BatchLimit returns the size of the largest batch that may contain the message, or math.MaxInt for a full one.
func (d *Delivery) BatchLimit(floor int) int { return d.batchLimit.Size(floor) }
