package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// detachedLeases checks the rules of call.Detached, on which the Pub/Sub API relies.
func detachedLeases(c *cluster) {
	const lease, backoff, size = 2 * time.Second, time.Second, 1000
	c.start(1)
	c.admin(&call.CreateTopic{Name: "dead"})
	c.subscribe("ordered", settings{})
	c.must(&call.CreateSubscriptionCall{Topic: "t", Name: "s", Options: &call.Options{Alias: "the-alias"},
		Settings: settings{Mode: model.ModeShared, KeyOrdered: true, MinBackoff: backoff, MaxAttempts: 2,
			DeadLetterTopic: "dead"}})
	pull := func(ref string, lease time.Duration) call.Client {
		return &call.Pull{Subscription: ref, Member: "m", Detached: &call.Detached{Lease: lease}}
	}
	c.refused(model.FailedPrecondition, pull("t/ordered", lease))
	c.refused("lease", pull(sub, time.Second-1), pull(sub, 10*time.Minute+1))
	c.must(pull(sub, time.Second))
	c.must(pull(sub, 10*time.Minute))

	c.must(publishTo(0, slices.Repeat([]batch.Message{{Key: []byte("key"), Payload: make([]byte, size)}}, 4)...))
	first, second := c.member(sub), c.member(sub)
	first.request.Detached = &call.Detached{Lease: lease, MaxInFlightBytes: 2*size + size/2}
	second.request.Member, second.request.Detached = "second", &call.Detached{Lease: time.Minute}
	began := c.Loop.Now
	c.equal("deliveries up to the byte limit", first.pullAll(), span(0, 3))
	first.ack(span(0, 1))
	first.ack(span(2, 3))
	c.must(&call.LeaveSubscription{Subscription: sub, Member: "m"})
	second.request.Wait = 2 * (lease + backoff)
	got := second.pull()
	took := c.Loop.Now - began
	c.require(took >= lease+backoff && took < lease+2*backoff, "the lease and the backoff took %v", took)
	second.request.Wait = time.Second / 2
	holder := *second
	c.equal("the expired message and its successors", append(got, second.pullAll()...), span(1, 4))
	c.disrupt()
	c.must(holder.nack(span(1, 2), call.AtOnce))
	c.equal("deliveries after the last attempt", second.drain(), span(2, 4))
	letters := c.read("dead")
	c.require(len(letters) == 1 &&
		slices.Contains(letters[0].Attributes, batch.Attribute{Name: subscription.AttributeAlias, Value: "the-alias"}),
		"%d dead letters; want one with the subscription's alias", len(letters))
	c.unsentMessages()
}

// unsentMessages checks that a message whose responses are never sent keeps all its attempts.
func (c *cluster) unsentMessages() {
	c.subscribe("unsent", settings{Mode: model.ModeShared, KeyOrdered: c.coin(), MinBackoff: time.Minute,
		MaxBackoff: time.Minute, MaxAttempts: 2, DeadLetterTopic: "dead"})
	m := c.member("t/unsent")
	m.request.Detached, m.request.MaxMessages = &call.Detached{Lease: time.Minute}, 1
	for range 3 {
		c.equal("the delivery", m.pull(), span(0, 1))
		c.equal("its attempt", m.last.Ranges[0].Attempt, uint32(1))
		nack := m.nack(span(0, 1), 0)
		nack.Unsent = true
		c.must(nack)
	}
}
