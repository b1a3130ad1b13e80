package session

import "github.com/tapedeck/tapedeck/core/model"

// A driver parks a partition whose messages it cannot handle yet, as while another process holds a lock. The messages
// stay held and use no attempt. They must not keep the consumer from pulling for the other partitions:
//
//   - They take up none of the handlers' capacity.
//   - In ordered mode, the coordinator reserves a part of the buffer for each partition, as for several handlers.
//   - With key order it cannot, so they count only against MaxBufferedBytes and the subscription's limits.

// AllowParking precedes the first Poll of a driver that calls Park.
func (c *Consumer) AllowParking() {
	c.cfg.Concurrency = max(c.cfg.Concurrency, 2)
	c.prefetch.parked = map[model.Partition]bool{}
}

// Park says whether a partition is parked. It takes effect at the next Poll, and reports whether that is a change.
func (c *Consumer) Park(partition model.Partition, isParked bool) bool {
	wasParked := c.prefetch.parked[partition]
	if isParked {
		c.prefetch.parked[partition] = true
	} else {
		delete(c.prefetch.parked, partition)
	}
	return isParked != wasParked
}

// countParked returns the waiting messages of the parked partitions.
func (c *Consumer) countParked() (count int) {
	if len(c.prefetch.parked) == 0 {
		return 0
	}
	for run := range c.runs {
		if c.prefetch.parked[run.partition] {
			count += run.waiting
		}
	}
	return count
}
