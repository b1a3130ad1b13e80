package session

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// drain is the state of a consumer between Drain and Leave.
type drain struct {
	started      map[place]uint64 // shared mode: the leases of the messages that were running at Drain
	reportedBusy int              // partitions, in the last heartbeat
}

// Drain says that the driver starts no more messages, and will Leave after the running ones. The consumer stops
// pulling, and its other messages and its idle partitions go to other members. It needs
// ConsumerConfig.Handover.
func (c *Consumer) Drain(now model.Mono, running []Delivery) {
	if c.drain != nil {
		return
	}
	c.drain = &drain{started: make(map[place]uint64, len(running))}
	for i := range running {
		d := &running[i]
		at := place{d.Partition, d.Offset}
		// A handler of an expired lease can run beside that of the redelivery.
		c.drain.started[at] = max(c.drain.started[at], d.Lease)
	}
	c.beatNow = true
	c.FlushAcks(now) // a partition is busy until its acks are stored
}

// drainStopsPulls makes an exception for a failed pull, which may have leased messages that only its repetition shows.
func (c *Consumer) drainStopsPulls() bool {
	return c.drain != nil && (c.pull.failures == 0 || c.pull.id != 0)
}

// canDrainMore reports whether a heartbeat would pass on more than the last one did.
func (c *Consumer) canDrainMore() bool {
	if c.drain == nil {
		return false
	}
	return c.responses != c.heartbeat.responses || len(c.busyPartitions()) < c.drain.reportedBusy
}

func (c *Consumer) busyPartitions() (busy []model.Partition) {
	for _, t := range c.order {
		if !c.cfg.Shared && !c.isReleasable(t) {
			busy = append(busy, t.partition)
		}
	}
	return busy
}

// reportDrain returns the drain of the heartbeat that is being sent, or nil.
func (c *Consumer) reportDrain() *call.Drain {
	if c.drain == nil {
		return nil
	}
	report := &call.Drain{Started: c.cfg.Started, Busy: c.busyPartitions()}
	c.drain.reportedBusy = len(report.Busy)
	for at, h := range c.claims.held.all {
		if len(report.Unstarted) == maxNamed {
			break
		}
		// A void message comes back with the nack of an earlier one.
		if !h.void && c.drain.started[at] != h.delivery {
			report.Unstarted = append(report.Unstarted, call.PartitionOffset{Partition: at.partition, Offset: at.offset})
			report.Deliveries = append(report.Deliveries, h.delivery)
		}
	}
	return report
}
