package workload

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// handlers are a consumer's handlers. Some calls are slow, and all stop at their deadline.
type handlers struct {
	clientlib.Handlers[callRecord]
	isSlow bool // its buffer outlasts a handover
	stalls bool // some calls take so long that it gives the waiting messages back
	// hasOwnName says that no other process uses the member's name. The manual promises nothing otherwise.
	hasOwnName bool
	// hasAssignment says that the coordinator takes part in handovers.
	hasAssignment bool
}

// handlerCall is a running handler, with the messages that it has not settled yet.
type handlerCall = clientlib.Call[callRecord]

type callRecord struct {
	consumer  *consumer
	hasFailed bool       // it has nacked one of its messages
	deadline  model.Mono // for which a timer is set
}

// orderKey names messages that must not be handled at the same time.
type orderKey struct {
	ref string
	clientlib.Lane
}

func (c *consumer) noteAssignment(result call.ClientResult) {
	if r, ok := result.(*call.MemberHeartbeatResult); ok && r.Assignment != nil {
		c.handlers.hasAssignment = true
	}
}

// runHandlers does all that is due, and comes back at each call's deadline.
func (c *consumer) runHandlers() {
	c.handlers.Step(c.now())
	for _, running := range c.handlers.Running {
		deadline := c.handlers.Deadline(running)
		if deadline != running.Record.deadline && deadline != model.Never {
			c.later(deadline.Sub(c.now()), c.pump)
		}
		running.Record.deadline = deadline
	}
}

func (c *consumer) startHandler(running *handlerCall) {
	running.Record = callRecord{consumer: c}
	for i := range running.Messages {
		c.handed(&running.Messages[i])
		c.checkExclusive(running, &running.Messages[i])
	}
	c.checkOwner(running)
	c.handleFirst(running)
}

func (c *consumer) orderOf(d *session.Delivery) orderKey {
	return orderKey{c.ref, c.handlers.LaneOf(d)}
}

// handleFirst settles a call's first message after some time. A handler of a batch then goes on with the next one, even
// if it has nacked the first.
func (c *consumer) handleFirst(running *handlerCall) {
	duration := c.rand.Near(0, c.run.paced(5*time.Millisecond))
	const callsPerSlowOne, callsPerStall = 12, 3
	switch timeout := c.run.World.Opts.Load.Session; {
	case c.run.healed:
		duration = 0
	case c.handlers.stalls && c.rand.IntN(callsPerStall) == 0:
		duration = c.rand.Between(session.PrefetchTarget, session.MaxWait)
	case c.handlers.isSlow:
		duration = c.rand.Between(0, timeout)
	case c.rand.IntN(callsPerSlowOne) == 0:
		duration = c.rand.Near(0, 2*timeout)
	}
	c.later(duration, func() {
		if wasInterrupted := !slices.Contains(c.handlers.Running, running); wasInterrupted {
			return
		}
		c.checkOwner(running)
		d := running.Messages[0]
		if len(running.Messages) == 1 {
			c.handlers.End(c.now(), running)
		} else {
			c.handleFirst(running)
		}
		running.Messages = running.Messages[1:]
		// The messages after a failed one come again, whatever the handler does with them.
		running.Record.hasFailed = !c.finish(&d) || running.Record.hasFailed
		c.noteCall(&d, !running.Record.hasFailed)
		c.pump()
	})
}

func (c *consumer) noteInterrupted(*handlerCall) { c.run.probe("handler interrupted") }

// checkOwner fails if a call runs, with time left, although its ordered partition is another member's.
func (c *consumer) checkOwner(running *handlerCall) {
	hasTimeLeft := c.now() < c.handlers.Deadline(running)
	if c.shared() || !c.handlers.hasOwnName || !c.handlers.hasAssignment || !hasTimeLeft {
		return
	}
	for _, d := range running.Messages {
		state, known := c.run.World.Invariants.SubscriptionPartition(c.ref, d.Partition)
		// With access control, the coordinator's names have a suffix.
		isOwner := strings.HasPrefix(string(state.Owner)+".", string(c.session.Member())+".")
		if known && d.Generation < state.Fence && state.Owner != "" && !isOwner {
			c.run.World.Violate("two members handle one key",
				"%s handles offset %d of partition %d (generation %d), which %s has had since generation %d",
				c.name, d.Offset, d.Partition, d.Generation, state.Owner, state.Fence)
		}
	}
}

// checkExclusive fails if another member is handling a message of the same partition or key.
func (c *consumer) checkExclusive(started *handlerCall, d *session.Delivery) {
	order := c.orderOf(d)
	if !order.IsOrdered || !c.handlers.hasOwnName || !c.handlers.hasAssignment {
		return
	}
	if c.run.handling == nil {
		c.run.handling = map[orderKey]*handlerCall{}
	}
	other := c.run.handling[order]
	c.run.handling[order] = started
	if other == nil || other == started {
		return
	}
	at := other.Record.consumer.handling(other, order)
	if at == nil {
		return
	}
	wasUnguarded := c.shared() && c.run.unguarded[message{c.ref, at.Partition, at.Offset}]
	if c.run.World.Excused(world.MemberWithoutHandover, wasUnguarded) {
		return
	}
	c.run.World.Violate("two members handle one key",
		"%s starts offset %d of partition %d (generation %d), while %s is at offset %d (generation %d)",
		c.name, d.Offset, d.Partition, d.Generation, other.Record.consumer.name, at.Offset, at.Generation)
}

// handling returns a message of a lane that a call still works on, or nil.
func (c *consumer) handling(earlier *handlerCall, order orderKey) *session.Delivery {
	if c.dead || !slices.Contains(c.handlers.Running, earlier) || earlier.Record.deadline <= c.now() {
		return nil
	}
	for i := range earlier.Messages {
		if d := &earlier.Messages[i]; c.orderOf(d) == order {
			return d
		}
	}
	return nil
}

// leave ends the session in good order, after the running handlers.
func (c *consumer) leave() {
	if c.handlers == nil {
		c.session.Leave(c.now())
	} else {
		c.handlers.Leave(c.now())
	}
	c.pump()
}
