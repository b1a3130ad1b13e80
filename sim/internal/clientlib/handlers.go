package clientlib

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// Handlers runs a session's messages as the Go client's Run and RunBatch do. T is the caller's record of a call.
type Handlers[T any] struct {
	Session            *session.Consumer
	Concurrency        int
	MaxBatch           int // 0: it takes no batches
	Shared, KeyOrdered bool

	// Start runs a handler, whose end the caller reports with End. Interrupted reports that its deadline has ended it.
	Start, Interrupted func(*Call[T])
	// Received and Dropped may be nil. They report that a message enters the queue, or leaves it without a call.
	Received, Dropped func(*session.Delivery)

	Running []*Call[T]

	queued    []session.Delivery // in order of arrival
	recalls   uint64             // session.Consumer.Recalls when queued was last pruned
	isLeaving bool
}

// Call is a running handler.
type Call[T any] struct {
	Messages []session.Delivery
	Record   T
	began    model.Mono
}

// Lane names messages that are handled one call at a time. The zero value imposes no order.
type Lane struct {
	IsOrdered bool
	Partition model.Partition
	Key       string
}

// LaneOf returns a message's lane.
func (h *Handlers[T]) LaneOf(d *session.Delivery) Lane {
	switch {
	case !h.Shared, h.KeyOrdered && h.MaxBatch > 0:
		return Lane{IsOrdered: true, Partition: d.Partition}
	case h.KeyOrdered && len(d.Message.Key) > 0:
		return Lane{IsOrdered: true, Partition: d.Partition, Key: string(d.Message.Key)}
	}
	return Lane{}
}

// Step interrupts the calls whose time is up, and starts all that can start. It must follow every response, every end
// of a call, and each call's Deadline.
func (h *Handlers[T]) Step(now model.Mono) {
	h.Session.AssignmentChanges()
	for _, c := range slices.Clone(h.Running) {
		if h.Deadline(c) <= now {
			h.End(now, c)
			h.Interrupted(c)
			h.interrupt(now, c.Messages)
			h.queued = slices.Insert(h.queued, 0, c.Messages...)
		}
	}
	switch {
	case !h.isLeaving:
		for _, d := range h.Session.Take(0) {
			notify(h.Received, &d)
			h.queued = append(h.queued, d)
		}
		h.startCalls(now)
	case len(h.Running) == 0:
		h.Session.Leave(now)
	}
}

func notify(observer func(*session.Delivery), d *session.Delivery) {
	if observer != nil {
		observer(d)
	}
}

// Deadline returns when a call must end. Any response can move it.
func (h *Handlers[T]) Deadline(c *Call[T]) model.Mono {
	deadline := model.Never
	for i := range c.Messages {
		deadline = min(deadline, h.Session.HandlerDeadline(&c.Messages[i]))
	}
	return deadline
}

func (h *Handlers[T]) interrupt(now model.Mono, messages []session.Delivery) {
	for i := range messages {
		h.Session.Interrupt(now, &messages[i])
	}
}

// Prune removes the queued messages that were recalled or given back. Otherwise they are dropped in their turn.
func (h *Handlers[T]) Prune() {
	if h.recalls == h.Session.Recalls() {
		return
	}
	h.recalls = h.Session.Recalls()
	h.queued = slices.DeleteFunc(h.queued, func(d session.Delivery) bool {
		counts := h.Session.Begin(d)
		if !counts {
			notify(h.Dropped, &d)
		}
		return !counts
	})
}

func (h *Handlers[T]) startCalls(now model.Mono) {
	isBusy := map[Lane]bool{}
	occupy := func(messages []session.Delivery) {
		for i := range messages {
			lane := h.LaneOf(&messages[i])
			isBusy[lane] = lane.IsOrdered
		}
	}
	for _, c := range h.Running {
		occupy(c.Messages)
	}
	waiting, seen := h.queued[:0], 0
	for seen < len(h.queued) && len(h.Running) < h.Concurrency {
		var batch []session.Delivery
		for room := max(h.MaxBatch, 1); seen < len(h.queued) && len(batch) < room; seen++ {
			d := &h.queued[seen]
			if isBusy[h.LaneOf(d)] {
				waiting = append(waiting, *d)
				continue
			}
			room = min(room, d.BatchLimit(h.Session.BatchFloor()))
			if len(batch) >= room {
				break
			}
			batch = append(batch, *d)
		}
		admitted, isPostponed := h.admit(now, batch)
		occupy(admitted)
		if isPostponed {
			waiting = append(waiting, admitted...)
		} else if len(admitted) > 0 {
			c := &Call[T]{Messages: admitted, began: now}
			h.Running = append(h.Running, c)
			h.Session.BeginCall(now)
			h.Start(c)
		}
	}
	// Moving the few messages that were passed over is cheaper than moving the rest.
	h.queued = h.queued[seen-len(waiting):]
	copy(h.queued, waiting)
}

// admit returns the messages that still count. A batch is postponed as a whole.
func (h *Handlers[T]) admit(now model.Mono, batch []session.Delivery) (counting []session.Delivery, isPostponed bool) {
	for i := range batch {
		switch h.Session.Start(now, &batch[i]) {
		case session.Admitted:
			counting = append(counting, batch[i])
		case session.Skipped:
			notify(h.Dropped, &batch[i])
		case session.Postponed:
			h.interrupt(now, counting)
			return append(counting, batch[i:]...), true
		}
	}
	return counting, false
}

// End ends a call, and reports whether it was still running. The caller then acks or nacks its messages.
func (h *Handlers[T]) End(now model.Mono, c *Call[T]) bool {
	i := slices.Index(h.Running, c)
	if i < 0 {
		return false
	}
	h.Running = slices.Delete(h.Running, i, i+1)
	h.Session.EndCall(now, c.began, len(c.Messages))
	return true
}

// Leave ends the session after the running calls, as Shutdown does.
func (h *Handlers[T]) Leave(now model.Mono) {
	h.isLeaving = true
	var running []session.Delivery
	for _, c := range h.Running {
		running = append(running, c.Messages...)
	}
	h.Session.Drain(now, running)
}
