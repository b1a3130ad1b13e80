package simnet

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// queueBytes limits the bytes on one connection, like the send queue of package connectnet.
const queueBytes = 32 << 20

// connection is an ordered stream of packets on a link.
type connection struct {
	bytes     int           // queued or in flight
	busyUntil time.Duration // when its last packet has been transmitted
	last      time.Duration // delivery of the last in-order packet
	dropping  bool          // the last packet did not fit
}

// discard frees the bandwidth of packets that were waiting.
func (c *connection) discard(now time.Duration) {
	if c.busyUntil > now {
		c.busyUntil, c.last = now, now
	}
}

// Limit sets the bandwidth of one direction in bytes per second; 0 restores Options.Bandwidth.
func (n *Net) Limit(from, to model.NodeID, rate int) { n.link(from, to).rate = rate }

// admit reports whether a packet fits into the connection's queue. Only the loss of
// control packets is reported to the sender.
func (n *Net) admit(l *link, c *connection, size int) bool {
	full := c.bytes+min(size, queueBytes/2) > queueBytes
	if full && !c.dropping && c == &l.control {
		n.out.After(0, func() { n.out.Down(l.from, l.to) })
	}
	c.dropping = full
	return !full
}

// transmit queues a packet and returns when its last byte leaves the sender. Both connections
// share the link's bandwidth: a control packet postpones the data that is sent after it.
func (n *Net) transmit(l *link, c *connection, size int) time.Duration {
	now, rate := n.out.Now(), cmp.Or(l.rate, n.Bandwidth)
	if rate == 0 {
		return now
	}
	d := time.Duration(size) * time.Second / time.Duration(rate)
	if c == &l.control {
		l.data.busyUntil = max(l.data.busyUntil, now) + d
	}
	c.busyUntil = max(c.busyUntil, now) + d
	return c.busyUntil
}
