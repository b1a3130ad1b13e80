package session

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file decides when a consumer pulls, and passes a pull's outcome to its parts.

func (c *Consumer) pullReady() model.Mono {
	if c.pulls.isOpen() { // the usual case, which Next meets after each message
		return model.Never
	}
	if c.departure.hasBegun || c.fatal != nil || !c.flow.isBufferLow() {
		return model.Never
	}
	awaitsRecall := c.cfg.KeyOrdered && !c.nacks.isEmpty()
	// Each error text takes a request, and their leases run meanwhile.
	hasManyNacks := len(c.nacks.queued) >= c.cfg.MaxBuffered
	if awaitsRecall || hasManyNacks || !c.hasRoomForPull() {
		return model.Never
	}
	if c.pulls.mustRepeat || c.pulls.sequence.restart { // whether or not the handlers need messages
		return c.pulls.request.at
	}
	return max(c.pulls.request.at, c.prefetch.readyAt())
}

// aheadReady is when to send a pull behind the current one.
func (c *Consumer) aheadReady() model.Mono {
	if !c.pulls.mayOverlap() || c.departure.hasBegun || !c.nacks.isEmpty() {
		return model.Never
	}
	if !c.pulls.isWorthOverlap(c.room()) || !c.hasRoomForPull() {
		return model.Never
	}
	return 0
}

// room returns how many more messages the buffer and the handlers can take. It can be negative.
func (c *Consumer) room() int { return min(c.cfg.MaxBuffered-c.buffer.used(), c.prefetch.room()) }

// hasRoomForPull reports whether the responses to the open pulls and to one more fit into MaxBufferedBytes.
func (c *Consumer) hasRoomForPull() bool {
	// A drain makes an exception for a failed pull, which may have leased messages that only its repetition shows.
	if c.drain != nil && !c.pulls.awaitsRetry() {
		return false
	}
	return c.buffer.heldBytes+c.pulls.expectedBytes() <= c.cfg.MaxBufferedBytes
}

func (c *Consumer) sendPull(now model.Mono) Send {
	if c.pulls.sequence.restart {
		c.ordered.forgetNacks()
	}
	c.shared.back = nil
	c.heartbeat.renewed(now)
	id := c.nextID()
	pull, timeout := c.pulls.begin(now, id, c.room())
	return c.completePull(id, timeout, pull)
}

func (c *Consumer) sendAhead(now model.Mono) Send {
	id := c.nextID()
	pull, timeout := c.pulls.beginAhead(now, id, c.room())
	return c.completePull(id, timeout, pull)
}

// completePull adds the member and the flow control to a pull that is being sent.
func (c *Consumer) completePull(id uint64, timeout time.Duration, pull *call.Pull) Send {
	pull.Member = c.member
	pull.FlowControl, c.acks.reserved = c.flow.limits()
	return c.send(id, timeout, pull)
}

// advanceOverlap handles the outcomes that have waited for the pulls before them.
func (c *Consumer) advanceOverlap(now model.Mono) {
	for {
		a, hasOutcome := c.pulls.promote(!c.departure.hasBegun && c.fatal == nil)
		if !hasOutcome {
			return
		}
		c.pulled(now, a.result, a.err)
	}
}

// pulled handles the outcome of the current pull.
func (c *Consumer) pulled(now model.Mono, result call.ClientResult, err *model.Error) {
	r, ok := c.Decode(result).(*decodedPull)
	c.pulls.end(now, r, err)
	if err == nil && !ok {
		err = answered(nil)
	}
	if c.departure.hasBegun {
		c.pulls.request.id = 0
		if err == nil {
			c.member = r.Member
		}
		c.departure.isDone = c.departure.isDone || c.member == ""
		return
	}
	if err == nil && !r.Declined {
		err = cmp.Or(c.checkSubscription(r), r.err)
	}
	switch {
	case err != nil:
		c.pullFailed(now, err)
	case r.Declined || c.shared.crossed(r.ranges):
		c.pulls.request.succeeded() // the same pull is made again, and brings what is left of its ranges
	default:
		c.receive(now, r)
	}
}

// receive takes a pull's messages in.
func (c *Consumer) receive(now model.Mono, r *decodedPull) {
	c.pulls.lastBytes = r.bytes
	c.flow.noteMessageSizes(r)
	if hasLimited := c.batches.limit(r.all); hasLimited {
		c.returner.at = 0 // there may be too many of them
	}
	held := c.buffer.held
	if c.cfg.Shared {
		c.shared.receive(r, holding{pulledAt: c.pulls.firstSentAt, response: c.pulls.responses + 1, arrivedAt: now})
	} else {
		c.ordered.receive(r)
	}
	// What was skipped is told until the next pull confirms it: an answer is
	// received once per sequence, so it is noted once.
	c.skipped = append(c.skipped, r.Skipped...)

	c.member = r.Member
	c.ousted = false
	// The coordinator has a session again. Handlers wait for a heartbeat while their leases run out.
	c.heartbeat.request.endBackoff(now)
	c.handlers.noteGeneration(r.Generation)
	// While a nack is under way, a response can have messages and still bring nothing.
	c.pulls.accepted(now, &c.backoff, r, c.buffer.held == held)
}

func (c *Consumer) pullFailed(now model.Mono, err *model.Error) {
	c.pulls.request.failed(now, &c.backoff, err)
	switch {
	case err.Reason == model.ReasonFenced:
		c.endSession()
		c.pulls.sequence.restart = true
		c.ousted = true
	case err.Field == "pull_sequence" && c.pulls.sequence.next > 1:
		c.pulls.sequence.restart = true // an earlier pull that was given up arrived late
	case judge(err) == final:
		c.fatal = err
		c.Drop()
	}
}

// checkSubscription refuses a response of another subscription, whose mode and topic may differ.
func (c *Consumer) checkSubscription(r *decodedPull) *model.Error {
	if id := c.cfg.SubscriptionID; id == 0 || r.Generation < model.FirstGeneration(id+1) {
		return nil
	}
	c.recreated, c.member = true, r.Member
	return model.Errorf(model.NotFound, "subscription %s was deleted and created again; subscribe again",
		c.cfg.Subscription)
}
