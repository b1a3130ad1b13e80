package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// stalledRaces stops all journals while a session or a subscription ends, so that the requests
// before and after the end wait for replication together. The first attempt of each must get a
// response, and no message may stay with a member that has left. Then pulls race each other.
func stalledRaces(c *cluster) {
	const count = 16
	c.start(1)
	c.publish(count)
	for round := range 8 {
		c.subscribe("s", settings{Mode: random.Pick(c.rand, model.ModeShared, c.anyMode())})
		m := c.member(sub)
		m.request.MaxMessages = count / 2
		c.equal("first deliveries", m.pull(), span(0, count/2))
		m.request.MaxMessages, m.request.Wait = 1, 0
		leave := &call.LeaveSubscription{Subscription: sub, Member: "m"}
		deletion := &call.DeleteSubscription{Subscription: sub}
		if round%2 == 1 {
			c.race(m, admin(deletion))
			continue
		}
		c.race(m, leave)
		c.must(leave) // a pull may have joined again
		s := c.subscription()
		c.equal("members and leases after leaving", []any{len(s.Description.Members), s.Partitions[0].Leased}, "[0 0]")
		rest := c.member(sub).drain()
		for _, p := range span(count/2, count) {
			c.require(slices.Contains(rest, p), "offset %d was never acked, but the next member got only %v", p.Offset, rest)
		}
		c.admin(deletion)
	}
	for range 4 {
		c.racePulls(count)
	}
}

func (c *cluster) race(m *member, end call.Client) {
	const steps = 24
	var responses []*response
	for i := range steps {
		q := m.anyRequest(i)
		if i == steps/4 {
			q = end
		}
		responses = append(responses, c.send(c.anyNode(), q))
		c.stallBriefly()
	}
	c.endStall()
	for i, r := range responses {
		c.require(r.done && (r.err == nil || r.err.Code != model.Internal && i != steps/4),
			"request %d: done=%t, %v", i, r.done, r.err)
	}
}

// stallBriefly lets a moment pass with all journals stopped. At times they first complete one write.
func (c *cluster) stallBriefly() {
	advance := c.rand.IntN(3) == 0
	for _, n := range c.Nodes {
		if advance {
			n.Unstall()
		}
		n.Stalled = true
	}
	c.wait(c.rand.Between(0, 4*time.Millisecond))
}

func (c *cluster) endStall() {
	for _, n := range c.Nodes {
		n.Unstall()
	}
	c.wait(800 * time.Millisecond) // a gateway repeats a call after a second
}

// racePulls is a race of pulls alone, of which some are repeated or abandoned. No other request ends a lease, so
// the responses can be compared: no message uses an attempt, and the tries of a detached pull get one delivery.
func (c *cluster) racePulls(steps int) {
	c.subscribe("s", settings{Mode: model.ModeShared})
	m := c.member(sub)
	m.request.MaxMessages, m.request.Wait, m.request.PullSequence = 1, 0, 2 // a late pull 1 would start over
	if c.coin() {
		m.request.Detached = &call.Detached{Lease: 10 * time.Minute}
	}
	c.must(new(m.request))            // joins
	deliveries := map[uint64]uint64{} // by pull sequence
	check := func(sequence uint64, got *call.PullResult) {
		for _, r := range got.Ranges {
			if r.Attempt > 1 {
				c.Violate(c.name, "offset %d has attempt %d, although no delivery of it has failed", r.From, r.Attempt)
			}
			earlier := deliveries[sequence]
			if m.request.Detached != nil && earlier != 0 && earlier != got.Delivery {
				c.Violate(c.name, "pull %d got the deliveries %d and %d", sequence, earlier, got.Delivery)
			}
			deliveries[sequence] = got.Delivery
		}
	}
	m.request.PullSequence++
	for range steps {
		m.request.PullSequence += c.rand.Uint64N(2)
		q := new(m.request)
		abandon := c.Call(c.anyNode(), "contract", q, requestTimeout, func(result call.ClientResult, err *model.Error) {
			if c.CheckError(q, err); err == nil {
				check(q.PullSequence, result.(*call.PullResult))
			}
		})
		if c.rand.IntN(3) == 0 {
			c.Loop.After(c.rand.Between(0, 12*time.Millisecond), abandon)
		}
		c.stallBriefly()
	}
	c.endStall()
	for m.request.MaxMessages = 0; len(m.pull()) > 0; {
		check(m.request.PullSequence, m.last)
	}
	c.admin(&call.DeleteSubscription{Subscription: sub})
}

// anyRequest returns a random request about the member or a message of its last response.
func (m *member) anyRequest(number int) call.Client {
	s, g := m.c.rand, m.last.Generation
	if m.c.coin() {
		m.request.PullSequence += s.Uint64N(2)
		return new(m.request)
	}
	p := positions{random.Pick(s, delivered(m.last)...)}
	name := fmt.Sprint("s", number/8)
	return random.Pick[call.Client](s, m.nack(p, call.AtOnce),
		&call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: p},
		&call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: p, Deliveries: m.deliveries(p),
			Extension: time.Minute},
		&call.Snapshot{Subscription: sub, Name: name, Forget: m.c.coin()}, &call.GetSubscription{Subscription: sub},
		&call.Seek{Subscription: sub, To: model.Start{Kind: model.StartSnapshot}, Snapshot: name},
		&call.Seek{Subscription: sub})
}
