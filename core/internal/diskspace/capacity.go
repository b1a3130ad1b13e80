package diskspace

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// minCapacityDelay outlasts the checkpoint that releases the journal and the deleted segments.
	minCapacityDelay = 90 * time.Second
	maxCapacityDelay = 12 * time.Hour
	// A longer delay is forgotten if no loss of capacity has ended for this long.
	capacityDelayLifetime = 8 * 24 * time.Hour
)

// Capacity estimates how many bytes of replicas a disk can hold: those that it has, plus its spare space.
// The files of other programs make it smaller.
//
// Balancing copies data when the estimate changes, so it must not follow temporary files. A gain counts at
// once, and a loss only after a delay. If a large loss ends again, the delay grows to twice its duration, so
// that a periodic job causes moves only the first time.
type Capacity struct {
	bytes uint64

	windowStart model.Mono // every sample since then was below bytes
	windowPeak  uint64     // the largest of them

	beforeLoss uint64 // the estimate before a large loss that has not ended; 0: none
	lossStart  model.Mono
	delay      time.Duration
	delayUntil model.Mono
}

// Bytes returns the estimate, or 0 before the first measurement.
func (c *Capacity) Bytes() uint64 { return c.bytes }

// Measure records the size of the node's replicas and its spare space at one moment.
func (c *Capacity) Measure(now model.Mono, storedBytes, spareBytes uint64) {
	sample := max(storedBytes+spareBytes, 1)
	if sample >= c.bytes {
		c.gain(now, sample)
		return
	}
	c.windowPeak = max(c.windowPeak, sample)
	delay := minCapacityDelay
	if now < c.delayUntil && spareBytes > 0 { // a full disk cannot wait for the job to end
		delay = max(delay, c.delay)
	}
	if now.Sub(c.windowStart) >= delay {
		c.lose(now)
	}
}

func (c *Capacity) gain(now model.Mono, sample uint64) {
	if c.beforeLoss > 0 && !isLargeLoss(c.beforeLoss, sample) {
		c.beforeLoss = 0
		c.delay = min(2*now.Sub(c.lossStart), maxCapacityDelay)
		c.delayUntil = now.Add(capacityDelayLifetime)
	}
	c.restart(now, sample)
}

func (c *Capacity) lose(now model.Mono) {
	// A loss that outlasts the longest delay is the disk's new size.
	if now.Sub(c.lossStart) > maxCapacityDelay {
		c.beforeLoss = 0
	}
	if c.beforeLoss == 0 && isLargeLoss(c.bytes, c.windowPeak) {
		c.beforeLoss = c.bytes
		c.lossStart = c.windowStart
	}
	c.restart(now, c.windowPeak)
}

func (c *Capacity) restart(now model.Mono, bytes uint64) {
	c.bytes = bytes
	c.windowStart = now
	c.windowPeak = 0
}

func isLargeLoss(before, after uint64) bool { return after < before-before/20 }
