package workload

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// handlers runs a consumer's messages as the Go client's Run does. Some calls are slow, and all stop at their deadline.
type handlers struct {
	concurrency int
	isSlow      bool // its buffer outlasts a handover
	stalls      bool // some calls take so long that it gives the waiting messages back
	queued      []session.Delivery
	running     []*handlerCall
	// hasOwnName says that no other process uses the member's name. The manual promises nothing otherwise.
	hasOwnName bool
	// hasAssignment says that the coordinator takes part in handovers.
	hasAssignment bool
	leaving       bool
}

// handlerCall is one running message.
type handlerCall struct {
	consumer *consumer
	d        session.Delivery
	order    orderKey
	began    model.Mono
	deadline model.Mono
}

// orderKey names messages that must not be handled at the same time. The zero value stands for no order.
type orderKey struct {
	ref       string
	partition model.Partition
	key       string
}

func (c *consumer) orderOf(d *session.Delivery) orderKey {
	switch {
	case !c.shared():
		return orderKey{ref: c.ref, partition: d.Partition}
	case c.work.KeyOrdered && len(d.Message.Key) > 0:
		return orderKey{ref: c.ref, partition: d.Partition, key: string(d.Message.Key)}
	}
	return orderKey{}
}

func (c *consumer) noteAssignment(result call.ClientResult) {
	if r, ok := result.(*call.MemberHeartbeatResult); ok && r.Assignment != nil {
		c.handlers.hasAssignment = true
	}
}

// runHandlers stops the calls whose time is up, and starts all that can start.
func (c *consumer) runHandlers() {
	h := c.handlers
	c.session.AssignmentChanges()
	for _, running := range slices.Clone(h.running) {
		c.watchDeadline(running)
	}
	if h.leaving {
		if len(h.running) == 0 {
			c.session.Leave(c.now())
		}
		return
	}
	h.queued = append(h.queued, c.session.Take(0)...)
	isBusy := map[orderKey]bool{}
	for _, running := range h.running {
		isBusy[running.order] = running.order != orderKey{}
	}
	waiting := h.queued[:0]
	for _, d := range h.queued {
		order := c.orderOf(&d)
		if len(h.running) == h.concurrency || isBusy[order] {
			waiting = append(waiting, d)
			continue
		}
		switch c.session.Start(c.now(), &d) {
		case session.Admitted:
			isBusy[order] = order != orderKey{}
			c.startHandler(d, order)
		case session.Postponed:
			isBusy[order] = order != orderKey{}
			waiting = append(waiting, d)
		case session.Skipped:
		}
	}
	h.queued = waiting
}

func (c *consumer) startHandler(d session.Delivery, order orderKey) {
	running := &handlerCall{consumer: c, d: d, order: order, began: c.now()}
	c.session.BeginCall(running.began)
	c.handed(&d)
	c.checkOwner(running)
	c.checkExclusive(running)
	c.handlers.running = append(c.handlers.running, running)
	c.watchDeadline(running)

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
		if c.endHandler(running) {
			c.checkOwner(running)
			c.noteCall(running, c.finish(&running.d))
			c.pump()
		}
	})
}

// watchDeadline interrupts a call at its deadline, which any response can move.
func (c *consumer) watchDeadline(running *handlerCall) {
	deadline := c.session.HandlerDeadline(&running.d)
	if deadline <= c.now() {
		c.run.probe("handler interrupted")
		c.endHandler(running)
		c.session.Interrupt(c.now(), &running.d)
		c.handlers.queued = slices.Insert(c.handlers.queued, 0, running.d)
		return
	}
	if deadline != running.deadline && deadline != model.Never {
		c.later(deadline.Sub(c.now()), c.pump)
	}
	running.deadline = deadline
}

// endHandler reports whether the call was still running.
func (c *consumer) endHandler(running *handlerCall) bool {
	i := slices.Index(c.handlers.running, running)
	if i < 0 {
		return false
	}
	c.handlers.running = slices.Delete(c.handlers.running, i, i+1)
	c.session.EndCall(c.now(), running.began, 1)
	if c.run.handling[running.order] == running {
		delete(c.run.handling, running.order)
	}
	return true
}

// checkOwner fails if a call runs, with time left, although its ordered partition is another member's.
func (c *consumer) checkOwner(running *handlerCall) {
	hasTimeLeft := c.now() < c.session.HandlerDeadline(&running.d)
	if c.shared() || !c.handlers.hasOwnName || !c.handlers.hasAssignment || !hasTimeLeft {
		return
	}
	state, known := c.run.World.Invariants.SubscriptionPartition(c.ref, running.d.Partition)
	// With access control, the coordinator's names have a suffix.
	isOwner := strings.HasPrefix(string(state.Owner)+".", string(c.session.Member())+".")
	if known && running.d.Generation < state.Fence && state.Owner != "" && !isOwner {
		c.run.World.Violate("two members handle one key",
			"%s handles offset %d of partition %d (generation %d), which %s has had since generation %d",
			c.name, running.d.Offset, running.d.Partition, running.d.Generation, state.Owner, state.Fence)
	}
}

// checkExclusive fails if another member is handling a message of the same partition or key.
func (c *consumer) checkExclusive(started *handlerCall) {
	if started.order == (orderKey{}) || !c.handlers.hasOwnName || !c.handlers.hasAssignment {
		return
	}
	if c.run.handling == nil {
		c.run.handling = map[orderKey]*handlerCall{}
	}
	other := c.run.handling[started.order]
	c.run.handling[started.order] = started
	if other == nil || other.consumer.dead || other.deadline <= c.now() {
		return
	}
	wasUnguarded := c.shared() && c.run.unguarded[message{c.ref, other.d.Partition, other.d.Offset}]
	if c.run.World.Excused(world.MemberWithoutHandover, wasUnguarded) {
		return
	}
	c.run.World.Violate("two members handle one key",
		"%s starts offset %d of partition %d (generation %d), while %s is at offset %d (generation %d)",
		c.name, started.d.Offset, started.d.Partition, started.d.Generation, other.consumer.name, other.d.Offset,
		other.d.Generation)
}

// leave ends the session in good order, after the running handlers.
func (c *consumer) leave() {
	if c.handlers == nil {
		c.session.Leave(c.now())
	} else {
		c.handlers.leaving = true
		var running []session.Delivery
		for _, handler := range c.handlers.running {
			running = append(running, handler.d)
		}
		c.session.Drain(c.now(), running)
	}
	c.pump()
}
