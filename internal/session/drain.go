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

func newDrain(running []Delivery) *drain {
	started := make(map[place]uint64, len(running))
	for i := range running {
		d := &running[i]
		at := place{d.Partition, d.Offset}
		// A handler of an expired lease can run beside that of the redelivery.
		started[at] = max(started[at], d.Lease)
	}
	return &drain{started: started}
}

// report returns the drain of the heartbeat that is being sent.
func (d *drain) report(processStart model.Wall, busy []model.Partition, held *holdings) *call.Drain {
	report := &call.Drain{Started: processStart, Busy: busy}
	d.reportedBusy = len(busy)
	for at, h := range held.all {
		if len(report.Unstarted) == maxNamed {
			break
		}
		// A void message comes back with the nack of an earlier one.
		if !h.void && d.started[at] != h.delivery {
			report.Unstarted = append(report.Unstarted, call.PartitionOffset{Partition: at.partition, Offset: at.offset})
			report.Deliveries = append(report.Deliveries, h.delivery)
		}
	}
	return report
}

// Drain says that the driver starts no more messages, and will Leave after the running ones. The consumer stops
// pulling, and its other messages and its idle partitions go to other members. It needs
// ConsumerConfig.Handover.
func (c *Consumer) Drain(now model.Mono, running []Delivery) {
	if c.drain != nil {
		return
	}
	c.drain = newDrain(running)
	c.handlers.needsHeartbeat = true
	c.acks.flush(now) // a partition is busy until its acks are stored
}

// canDrainMore reports whether a heartbeat would pass on more than the last one did.
func (c *Consumer) canDrainMore() bool {
	if c.drain == nil {
		return false
	}
	hasNewResponse := c.pulls.responses != c.heartbeat.last.responses
	return hasNewResponse || len(c.ordered.busyPartitions()) < c.drain.reportedBusy
}
