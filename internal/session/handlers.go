package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// With ConsumerConfig.Handover, a message is running from Start until Processed, Nack or Interrupt. Where the
// subscription keeps an order, no other member gets a running message's key before its HandlerDeadline.

// Admission says what to do with a taken message.
type Admission uint8

// The results of Start.
const (
	// Admitted messages are running.
	Admitted Admission = iota
	// Skipped messages come again or are another member's. Nothing more is to be said of them.
	Skipped
	// Postponed messages wait until the coordinator has confirmed the session, or a pause has ended. Call Start again
	// after a Done.
	Postponed
)

// Start asks to handle a taken message now. It takes the place of Begin, and needs ConsumerConfig.Handover.
// Pass the Delivery as Start has left it to Processed, Nack and Interrupt.
func (c *Consumer) Start(now model.Mono, d *Delivery) Admission {
	if !c.begin(d) {
		return Skipped
	}
	if !c.cfg.Shared && c.ordered.skipIfMoving(d) {
		return Skipped
	}
	if now >= c.handlers.validUntil && !c.isFreshlyLeased(now, d) {
		c.handlers.needsHeartbeat = c.handlers.needsHeartbeat || c.heartbeat.request.id == 0
		return Postponed
	}
	// The next regular heartbeat is due within a third of the timeout.
	if now.Add(c.cfg.SessionTimeout/2) >= c.shared.unconfirmedLeaseEnd(d) {
		c.handlers.needsHeartbeat = true
		return Postponed
	}
	if c.handlers.paused {
		return Postponed
	}
	c.buffer.noteStarted(d)
	if c.cfg.Shared {
		c.shared.holdingOf(d).startedAt = max(now, 1)
	} else {
		c.ordered.findTrack(d.Partition).startedAt = now
	}
	c.handlers.start(d)
	return Admitted
}

// isFreshlyLeased reports whether a message needs no order, and its own pull shows that the lease lasts. A consumer
// learns its handlers' speed from the first call, which would otherwise wait for the first heartbeat.
func (c *Consumer) isFreshlyLeased(now model.Mono, d *Delivery) bool {
	if c.prefetch.speed == nil || c.cfg.keepsOrder(d) {
		return false
	}
	return now < c.shared.holdingOf(d).pulledAt.Add(c.cfg.SessionTimeout/2)
}

// HandlerDeadline returns when the handler of a running message must stop, because another member may then get its key.
// Any Done can move the deadline in either direction. It is Never for a message that needs no order, unless an
// operator has skipped it.
func (c *Consumer) HandlerDeadline(d *Delivery) model.Mono {
	if slices.Contains(c.handlers.skipped, call.PartitionOffset{Partition: d.Partition, Offset: d.Offset}) {
		return 0
	}
	if !d.running {
		return model.Never
	}
	o := c.handlers.of(d.Partition)
	switch {
	case c.cfg.Shared && c.shared.holds(d):
		return min(c.handlers.validUntil, c.shared.unconfirmedLeaseEnd(d))
	case c.cfg.Shared && d.Generation < o.fence:
		return min(c.handlers.validUntil, o.staleUntil)
	case c.cfg.Shared, d.Generation < o.lostBelow:
		return 0
	case o.handover != 0:
		return min(c.handlers.validUntil, o.movesAt)
	}
	return c.handlers.validUntil
}

// unconfirmedLeaseEnd returns the earliest end of a key-ordered lease that no heartbeat has named yet, and Never for
// any other. Its response may have been delayed, so that a later heartbeat says nothing about it.
func (m *sharedMessages) unconfirmedLeaseEnd(d *Delivery) model.Mono {
	if !m.cfg.Shared || !m.cfg.keepsOrder(d) {
		return model.Never
	}
	h := m.holdingOf(d)
	if h == nil || h.response <= m.handlers.confirmed {
		return model.Never
	}
	return h.pulledAt.Add(m.cfg.SessionTimeout)
}

// Interrupt says that a running message's handler has stopped at its deadline. That is no failure and uses no attempt.
// The message stays taken, and Start says whether to handle it again.
func (c *Consumer) Interrupt(now model.Mono, d *Delivery) {
	if c.cfg.Shared && c.shared.holds(d) {
		c.shared.holdingOf(d).startedAt = 0
	}
	c.buffer.noteEnded(d)
	c.stopRunning(now, d)
}

func (c *Consumer) stopRunning(now model.Mono, d *Delivery) {
	if isMoving := c.handlers.stop(d); isMoving {
		c.acks.flush(now)
	}
}

// keepsOrder reports whether the subscription keeps a message in order with others.
func (c *ConsumerConfig) keepsOrder(d *Delivery) bool {
	return !c.Shared || (c.KeyOrdered && len(d.Message.Key) > 0)
}
