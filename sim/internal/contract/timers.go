package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// sessionTimers checks that each of a coordinator's timers ends neither early nor late.
func sessionTimers(c *cluster) {
	c.start(2)
	c.publish(1)
	c.must(publishTo(1, c.messages(1)...))
	c.wait(12 * time.Second) // leaders return to their preferred nodes; a failover restarts timers
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		c.sessionExpiry(mode)
	}
	c.partitionTransfer(true)
	c.partitionTransfer(false)
}

// takes requires that done becomes true when d has passed since began.
func (c *cluster) takes(what string, began, d time.Duration, done func() bool) {
	const poll = 100 * time.Millisecond
	for ; !done(); c.wait(poll) {
		c.require(c.Loop.Now < began+d+poll, "%s takes longer than %v", what, d)
	}
	c.require(c.Loop.Now >= began+d, "%s took %v instead of %v", what, c.Loop.Now-began, d)
}

// sessionExpiry renews a session with each kind of request, and lets it expire while others join and leave.
func (c *cluster) sessionExpiry(mode model.Mode) {
	const timeout = time.Second
	c.subscribe("s", settings{Mode: mode, SessionTimeout: timeout})
	m := c.member(sub)
	m.request.MaxMessages = 1
	held := m.pull()
	c.equal("deliveries", len(held), 1)
	g, renewed := m.last.Generation, c.Loop.Now
	members := func() int { return len(c.subscription().Description.Members) }
	for _, q := range []call.Client{&call.ExtendLease{Subscription: sub, Member: "m"},
		&call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: held, Deliveries: m.deliveries(held)},
		&call.Pull{Subscription: sub, Member: "m", PullSequence: 2}, m.nack(held, time.Hour),
		&call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: held}} {
		c.wait(timeout * 2 / 3)
		c.equal("members before "+describe(q), members(), 1)
		renewed = c.Loop.Now
		c.must(q)
	}
	c.takes("the expiry of a session", renewed, timeout, func() bool {
		c.must(&call.Pull{Subscription: sub, Member: "other"})
		c.must(&call.LeaveSubscription{Subscription: sub, Member: "other"})
		return members() == 0
	})
	c.admin(&call.DeleteSubscription{Subscription: sub})
}

// partitionTransfer has a member join while another holds messages of both partitions. One
// partition moves when its messages are acked, or else after the ack deadline.
func (c *cluster) partitionTransfer(acks bool) {
	const deadline = 2 * time.Second
	c.subscribe("s", settings{AckDeadline: deadline})
	m := c.member(sub)
	held := m.pullAll()
	c.equal("deliveries", len(held), 2)
	g, want := m.last.Generation, deadline
	c.must(&call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: held, Extension: time.Minute})
	began := c.Loop.Now
	if acks {
		want = deadline / 4
		ack := &call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: held}
		c.Loop.After(want, func() { c.send(c.anyNode(), ack) })
	}
	c.must(&call.Pull{Subscription: sub, Member: "new"})
	var members []call.MemberState
	c.takes("the transfer of a partition", began, want, func() bool {
		members = c.subscription().Description.Members
		return len(members) == 2 && len(members[1].Partitions) == 1
	})
	c.equal("the first member is reported as stalled", members[0].StalledFor > deadline, !acks)
	c.admin(&call.DeleteSubscription{Subscription: sub})
}
