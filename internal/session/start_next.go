package session

import "github.com/tapedeck/tapedeck/core/model"

// StartNext is Processed of a running message and Start of the following one, at a fraction of their cost. It applies
// while nothing happens to an ordered partition but that its messages are handled in turn. Otherwise it returns false
// and changes nothing, and the driver makes the two calls.
//
// If it returns true, next is running with the HandlerDeadline of finished, and there is no new AssignmentChange.
// It has then also taken the place of EndCall and BeginCall.
// The driver must call Poll by pollAt, or by the earlier result of Next.
func (c *Consumer) StartNext(now model.Mono, finished, next *Delivery) (pollAt model.Mono, ok bool) {
	if c.cfg.Shared || c.drain != nil {
		return 0, false
	}
	began, ok := c.ordered.startNext(now, finished, next)
	if !ok {
		return 0, false
	}
	if speed := c.prefetch.speed; speed != nil {
		speed.Continue(now, began)
	}
	return min(c.acks.readyAt(), c.pullReady(), c.aheadReady()), true
}

// startNext also returns when the finished message had started.
func (m *orderedMessages) startNext(now model.Mono, finished, next *Delivery) (began model.Mono, ok bool) {
	isSameRun := finished.Partition == next.Partition && finished.Generation == next.Generation
	if !finished.running || !isSameRun {
		return 0, false
	}
	// These need a look at each message.
	if len(m.watches) > 0 || len(m.handlers.skipped) > 0 || m.handlers.paused {
		return 0, false
	}
	o := m.handlers.of(next.Partition)
	isSettled := o.owned && o.handover == 0 && next.Generation >= o.fence
	if !isSettled || now >= m.handlers.validUntil {
		return 0, false
	}
	t := m.findTrack(next.Partition)
	if len(t.handed) < 2 || !t.handed[0].isOpen(finished) || !t.handed[1].isOpen(next) {
		return 0, false
	}

	// The partition's number of running messages stays the same.
	finished.running = false
	next.running = true
	t.processing--
	m.buffer.unhold(finished)
	m.buffer.noteStarted(next)
	began = t.startedAt
	t.startedAt = now
	t.handed[0].processed = true
	m.advance(now, t)
	return began, true
}
