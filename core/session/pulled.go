package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// pulled handles the outcome of the current pull.
func (c *Consumer) pulled(now model.Mono, result call.ClientResult, err *model.Error) {
	r, ok := c.Decode(result).(*decodedPull)
	c.adaptToLink(now, r, err)
	c.overlap.size = 0
	c.waiting.mustRepeat = true
	if c.leaving {
		c.pull.id = 0
		if ok && err == nil {
			c.member = r.Member
		}
		c.left = c.left || c.member == ""
		return
	}
	if err == nil && !ok {
		err = answered(nil)
	}
	if err == nil && r.Declined {
		c.pull.succeeded()
		return
	}
	if err == nil {
		err = c.checkSubscription(r)
	}
	held := c.held
	if err == nil {
		var again bool
		if again, err = c.receive(now, r); again {
			c.pull.succeeded()
			return
		}
	}
	if err == nil {
		c.pull.succeeded()
		c.waiting.mustRepeat = false
		c.failure, c.ousted = nil, false
		c.member = r.Member
		c.responses++
		// The coordinator has a session again. Handlers wait for a heartbeat while their leases run out.
		c.beat.endBackoff(now)
		c.noteGeneration(r.Generation)
		c.sequence++
		c.noteBacklog(now, r)
		c.pace(now, c.held == held) // while a nack is under way answers may bring what is not heard
		return
	}
	c.pull.failed(now, &c.backoff, err)
	c.failure = err
	switch {
	case err.Reason == model.ReasonFenced:
		c.endSession()
		c.restart, c.ousted = true, true
	case err.Field == "pull_sequence" && c.sequence > 1:
		c.restart = true // an earlier pull that was given up arrived late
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

// arrivalTime is how long a pull is given to reach the coordinator before it is
// given up for a leave: one that arrives after the leave joins again, and holds
// partitions until its session ends.
const arrivalTime = 300 * time.Millisecond

// maxPace is the longest pause between pulls that bring nothing and do not wait.
const maxPace = 250 * time.Millisecond

// pace keeps a consumer from asking in a tight loop when the broker does not wait.
func (c *Consumer) pace(now model.Mono, empty bool) {
	if !empty || (c.cfg.Wait > 0 && now.Sub(c.pulledAt) >= c.cfg.Wait/2) {
		c.empties = 0
		return
	}
	c.empties++
	c.pull.at = now.Add(min(c.backoff.after(c.empties, nil), maxPace))
}
