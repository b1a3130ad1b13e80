package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// minHeartbeatTimeout keeps the attempts of a short session from failing on every busy node.
	minHeartbeatTimeout = time.Second

	// While messages wait for a handler, heartbeats must come often enough to notice a pause and its end.
	waitingHeartbeat = model.DefaultSessionTimeout / 3
	pausedHeartbeat  = time.Second
)

// heartbeat times the requests that renew the session and extend the leases of all held messages.
type heartbeat struct {
	cfg       *ConsumerConfig
	request   task
	last      sentHeartbeat
	isStarted bool
	renewedAt model.Mono // when the last request that renewed the session was made
	isPlain   bool       // the next heartbeat extends no lease: the last one was refused
}

// sentHeartbeat is what a heartbeat said, which its response refers to.
type sentHeartbeat struct {
	at         model.Mono
	offsets    []call.PartitionOffset
	deliveries []uint64 // shared mode: by offset
	report     call.MemberReport
	responses  uint64 // puller.responses when it was sent
}

// start begins the first interval. Later calls do nothing.
func (h *heartbeat) start(now model.Mono) {
	if !h.isStarted {
		h.isStarted = true
		h.renewedAt = now
	}
}

// renewed notes a request that renews the session. With handovers it replaces no heartbeat, because it neither extends
// the leases nor returns the assignment.
func (h *heartbeat) renewed(now model.Mono) {
	if !h.cfg.Handover {
		h.renewedAt = now
	}
}

// regularAt is when the next heartbeat is due if nothing is urgent.
func (h *heartbeat) regularAt(hasWaiting, isPaused bool) model.Mono {
	interval := h.cfg.SessionTimeout / 3
	switch {
	case !h.cfg.Handover || !hasWaiting:
	case isPaused:
		interval = min(interval, pausedHeartbeat)
	default:
		interval = min(interval, waitingHeartbeat)
	}
	return max(h.request.at, h.renewedAt.Add(interval))
}

// begin notes a heartbeat that is being sent.
func (h *heartbeat) begin(id uint64, beat sentHeartbeat) {
	h.request.id = id
	h.renewedAt = beat.at
	h.last = beat
}

// succeeded reports whether the heartbeat named the leases.
func (h *heartbeat) succeeded() (namedLeases bool) {
	namedLeases = !h.isPlain
	h.isPlain = false
	h.request.succeeded()
	return namedLeases
}

// beatReady is when to send the next heartbeat. A pull in flight renews the session when it arrives and while it
// waits, but whether it arrived is not known before its answer.
func (c *Consumer) beatReady() model.Mono {
	if c.departure.hasBegun || c.member == "" || c.ousted || c.heartbeat.request.id != 0 {
		return model.Never
	}
	if c.handlers.needsHeartbeat || c.ordered.hasRelease() || c.canDrainMore() {
		return c.heartbeat.request.at
	}
	return c.heartbeat.regularAt(c.buffer.waiting() > 0, c.handlers.paused)
}

func (c *Consumer) sendHeartbeat(now model.Mono) Send {
	beat := sentHeartbeat{at: now, responses: c.pulls.responses}
	switch {
	case c.heartbeat.isPlain:
	case c.cfg.Shared:
		beat.offsets, beat.deliveries = c.shared.claimed()
	default:
		beat.offsets = c.ordered.leased()
	}
	if c.cfg.Handover {
		beat.report = c.report(now)
	}
	id := c.nextID()
	c.heartbeat.begin(id, beat)
	c.handlers.needsHeartbeat = false

	r := call.ExtendLease{Subscription: c.cfg.Subscription, Member: c.member, Generation: c.latest(),
		Offsets: beat.offsets, Deliveries: beat.deliveries}
	if !c.cfg.Handover {
		return c.send(id, c.cfg.TryTimeout, &r)
	}
	// A short timeout leaves time to try another node before the handlers must stop.
	timeout := min(c.cfg.TryTimeout, max(c.cfg.SessionTimeout/3, minHeartbeatTimeout))
	return c.send(id, timeout, &call.MemberHeartbeat{ExtendLease: r, Report: beat.report})
}

func (c *Consumer) report(now model.Mono) call.MemberReport {
	r := call.MemberReport{
		Generation: c.handlers.generation,
		Stale:      c.handlers.stalePartitions(),
		Released:   c.ordered.releases(),
	}
	if c.drain != nil {
		r.Drain = c.drain.report(c.cfg.Started, c.ordered.busyPartitions(), &c.shared.held)
	}
	r.Handlers = c.reportHandlers(now)
	return r
}

// beaten handles a heartbeat's answer.
func (c *Consumer) beaten(now model.Mono, result call.ClientResult, err *model.Error) {
	if err != nil {
		c.heartbeat.request.failed(now, &c.backoff, err)
		c.heartbeatFailed(err)
		return
	}
	namedLeases := c.heartbeat.succeeded()
	r, ok := result.(*call.MemberHeartbeatResult)
	switch {
	case !ok:
	case r.Assignment == nil: // from a node of release 0.7.0 whose catalog lags
		c.handlers.confirm(&c.heartbeat.last, c.cfg.SessionTimeout)
	case !namedLeases || r.Assignment.ValidFor <= 0:
		// The response does not say that all leases still hold.
		c.assign(now, r.Assignment)
		c.heartbeat.request.at = now.Add(c.cfg.MinBackoff)
		c.handlers.needsHeartbeat = true
	default:
		c.assign(now, r.Assignment)
		c.cfg.SessionTimeout = r.Assignment.ValidFor
		c.handlers.confirm(&c.heartbeat.last, r.Assignment.ValidFor)
	}
}

func (c *Consumer) heartbeatFailed(err *model.Error) {
	if judge(err) != final {
		c.handlers.needsHeartbeat = c.handlers.needsHeartbeat || c.cfg.Handover
		return
	}
	if c.pulls.responses != c.heartbeat.last.responses {
		// A pull may have begun a new session meanwhile, whose messages the error is not about.
		c.handlers.needsHeartbeat = true
		return
	}
	if err.Reason == model.ReasonFenced && len(c.heartbeat.last.offsets) > 0 {
		if !c.cfg.Shared {
			c.ordered.dropRefused(c.heartbeat.last.offsets)
		}
		c.heartbeat.isPlain = true // the leases may have ended, or the session: ask for the session alone
		c.handlers.needsHeartbeat = true
		return
	}
	// The session is over: others own the partitions by now. The next pull joins again.
	c.endSession()
	c.pulls.sequence.restart = true
}

// endSession forgets the messages and partitions of a session that is over.
func (c *Consumer) endSession() {
	c.Drop()
	c.handlers.validUntil = 0
	c.ordered.loseAll()
}
