package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// generatedUnderFaults sends generated requests where the model cannot follow: they overlap freely,
// faults hit them in the middle, and the cluster may be in an upgrade, overloaded or sent malformed packets. The
// invariants and audits must hold, and no request may end in an internal error.
func generatedUnderFaults(c *cluster) {
	const steps = 200
	from := random.Pick(c.rand, compat.Floor, compat.Latest())
	c.options.Operator.Upgrade.From, c.options.Objects.Latency = from, random.Pick(c.rand, 0, 2*time.Millisecond)
	// No exact response is expected, so the seed's remaining settings apply too.
	seed := &c.parent.Opts
	c.options.Limits, c.options.Choices = seed.Limits, seed.Choices
	extras := c.parent.Stream("generated extras")
	if extras.IntN(3) == 0 {
		c.lowerOneLimit(extras)
	}
	c.create()
	if extras.IntN(4) == 0 {
		c.addMalformedPackets(extras)
	}
	c.startNodes()
	g := refmodel.NewGenerator(c.rand, c.anyMode(), world.Compress)
	for created := false; !created; { // the drawn limits can refuse a request
		for _, q := range g.Setup(c.Nodes[0].Now().Wall) {
			if r := c.try(q); r.err == nil {
				g.Observe(q, r.result)
			}
		}
		created = c.try(&call.GetSubscription{Subscription: sub}).err == nil
	}
	nemesis := faults.StartAtPoints(c.World, random.Pick(c.rand, time.Second, 4*time.Second))
	pace := random.Pick(c.rand, 10*time.Millisecond, 100*time.Millisecond)
	for step := range steps {
		n := c.Nodes[c.rand.IntN(len(c.Nodes))]
		requests := g.Next(n.Now().Wall)
		if c.rand.IntN(12) == 0 {
			requests = append(requests, g.Control())
		}
		switch {
		case from == compat.Latest() || c.rand.IntN(steps/12) > 0:
		case len(c.Outdated()) > 0:
			random.Pick(c.rand, c.Outdated()...).SwitchRelease(compat.Latest(), c.rand)
		case step > steps/2:
			c.Versions.Requested, requests = true, append(requests, &call.UpgradeCluster{})
		}
		for _, q := range requests {
			q = g.WithUnmodeled(q)
			c.Call(n, "generated", q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
				if c.CheckError(q, err); err == nil {
					g.Observe(q, result)
				} else if err.Code == model.Internal || err.Code == model.DataLoss {
					c.Violate(c.name, "%s", describeCall(&refmodel.Call{Request: q, Err: err}))
				}
			})
		}
		c.wait(c.rand.Between(0, pace))
		c.require(true, "")
	}
	nemesis.Stop()
	c.Choices = nil
	c.wait(3 * time.Second)
	c.settle()
	c.must(admin(&call.CreateTopic{Name: refmodel.DeadLetterTopic}))
}

// lowerOneLimit makes the generated requests an overload.
func (c *cluster) lowerOneLimit(s *random.Stream) {
	l := &c.options.Limits
	switch s.IntN(3) {
	case 0:
		l.Requests = 2 + s.IntN(3)
	case 1:
		l.Waiting = 1 + s.IntN(3)
	default:
		l.MaxMembers = 1
	}
}

// addMalformedPackets precedes every packet with a copy that has a valid checksum, but is truncated, has an unknown
// item or format, or comes from an invalid sender.
func (c *cluster) addMalformedPackets(s *random.Stream) {
	const unknown = 0x7f
	c.Intercept(func(from model.NodeID, packet []byte) (model.NodeID, []byte) {
		body, _ := wire.Unseal(slices.Clone(packet))
		switch s.IntN(8) {
		case 0:
			body[0] = unknown
		case 1:
			body = append(body, unknown)
		case 2:
			from = "Invalid Name"
		default:
			body = body[:s.IntN(len(body))]
		}
		return from, (&wire.Codec{Buf: body}).Sealed().Join()
	})
}
