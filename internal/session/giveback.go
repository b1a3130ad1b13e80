package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Nack gives a message taken back: it comes again, to this or another member,
// after the delay (0: the subscription's backoff; an hour at most), and an attempt
// is counted. In mode ordered all that was delivered after it in its partition
// comes again with it, where keys are kept in order all of its key: it is forgotten
// here, and of what was taken of it nothing is acked.
func (c *Consumer) Nack(now model.Mono, d Delivery, delay time.Duration) {
	c.NackWith(now, d, delay, call.NackDetail{})
}

// NackWith is Nack with an error text or a rejection. If the broker refuses a rejection, a plain
// nack follows.
func (c *Consumer) NackWith(now model.Mono, d Delivery, delay time.Duration, detail call.NackDetail) {
	c.stopRunning(now, &d)
	if speed := c.prefetch.speed; speed != nil {
		speed.Fail(now)
	}
	detail.Error = call.NackError(detail.Error)
	var counts bool
	if c.cfg.Shared {
		counts = c.shared.giveBack(&d)
	} else {
		counts = c.ordered.giveBack(&d)
	}
	if counts {
		c.nacks.add(named{place: place{d.Partition, d.Offset}, claim: claim{d.Lease, d.Generation},
			wait: min(max(delay, 0), maxNackDelay), detail: detail})
	}
}

// maxNackDelay is the longest that a broker accepts.
const maxNackDelay = time.Hour

// Extend asks for more time for a message taken: the lease ends so long from
// now (0: the subscription's ack deadline). Heartbeats extend the leases of all
// that is held by themselves.
func (c *Consumer) Extend(d Delivery, by time.Duration) {
	if h := c.shared.holdingOf(&d); c.cfg.Shared && (h == nil || h.delivery != d.Lease) {
		return
	}
	c.extends.add(named{place: place{d.Partition, d.Offset}, claim: claim{d.Lease, d.Generation}, wait: max(by, 0)})
}

func (c *Consumer) extendReady() model.Mono {
	if c.departure.hasBegun {
		return model.Never
	}
	return c.extends.readyAt()
}

func (c *Consumer) sendNack(now model.Mono) Send {
	id := c.nextID()
	c.heartbeat.renewed(now)
	messages := c.nacks.begin(id)
	first := &messages[0]
	r := &call.Nack{Subscription: c.cfg.Subscription, Member: c.member, Generation: first.generation,
		Delay: first.wait, Sequence: c.nacks.sequence, Error: first.detail.Error,
		Reject: first.detail.Reject, Unsent: first.unstarted}
	r.Offsets, r.Deliveries = spell(messages, c.cfg.Shared)
	return c.send(id, c.cfg.TryTimeout, r)
}

func (c *Consumer) sendExtend(now model.Mono) Send {
	id := c.nextID()
	c.heartbeat.renewed(now)
	messages := c.extends.begin(id)
	r := &call.ExtendLease{Subscription: c.cfg.Subscription, Member: c.member, Generation: messages[0].generation,
		Extension: messages[0].wait}
	r.Offsets, r.Deliveries = spell(messages, c.cfg.Shared)
	return c.send(id, c.cfg.TryTimeout, r)
}

// nacked handles a nack's answer. Given up, it leaves the broker to find out by
// itself, and what lies from there on is asked for again. In shared mode, only a
// member that leaves gives up: its messages would wait for their ack deadline beside
// idle members, and each would use an attempt, even if no handler has started it.
func (c *Consumer) nacked(now model.Mono, err *model.Error) {
	mayGiveUp := !c.cfg.Shared || c.departure.hasBegun
	finished := c.nacks.done(now, &c.backoff, err, mayGiveUp)
	if len(finished) == 0 {
		return
	}
	if !c.cfg.Shared {
		c.ordered.nacked(finished, c.nacks.sequence, err != nil)
	}
	if c.nacks.isEmpty() {
		c.shared.recalled()
	}
	c.pulls.endPause(now) // what pulls bring is heard again
}

// RejectRefused reports whether a rejection failed because the subscription does not allow it.
func RejectRefused(err *model.Error) bool {
	return err != nil && err.Code == model.FailedPrecondition && err.Reason == ""
}
