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

// heartbeat is the latest request that extended the leases of all held messages.
type heartbeat struct {
	sent       model.Mono
	offsets    []call.PartitionOffset
	deliveries []uint64 // shared mode: by offset
	report     call.MemberReport
	responses  uint64 // Consumer.responses when it was sent
}

// beatReady is when to send the next heartbeat. A pull in flight renews the session when it arrives and while it
// waits, but whether it arrived is not known before its answer.
func (c *Consumer) beatReady() model.Mono {
	if c.leaving || c.member == "" || c.ousted || c.beat.id != 0 {
		return model.Never
	}
	if c.beatNow || c.hasRelease() || c.canDrainMore() {
		return c.beat.at
	}
	return max(c.beat.at, c.lastBeat.Add(c.beatInterval()))
}

func (c *Consumer) beatInterval() time.Duration {
	interval := c.cfg.SessionTimeout / 3
	switch {
	case !c.cfg.Handover || !c.hasWaiting():
		return interval
	case c.handlers.paused:
		return min(interval, pausedHeartbeat)
	}
	return min(interval, waitingHeartbeat)
}

// renewed notes a request that renews the session. With handovers it replaces no heartbeat, because it neither extends
// the leases nor returns the assignment.
func (c *Consumer) renewed(now model.Mono) {
	if !c.cfg.Handover {
		c.lastBeat = now
	}
}

func (c *Consumer) sendHeartbeat(now model.Mono) Send {
	c.beat.id = c.nextID()
	c.lastBeat = now
	c.beatNow = false
	r := call.ExtendLease{Subscription: c.cfg.Subscription, Member: c.member, Generation: c.latest()}
	r.Offsets, r.Deliveries = c.leased()
	c.heartbeat = heartbeat{sent: now, offsets: r.Offsets, deliveries: r.Deliveries, responses: c.responses}
	if !c.cfg.Handover {
		return c.send(c.beat.id, c.cfg.TryTimeout, &r)
	}
	c.heartbeat.report = c.report()
	c.heartbeat.report.Drain = c.reportDrain()
	c.heartbeat.report.Handlers = c.reportHandlers(now)
	// A short timeout leaves time to try another node before the handlers must stop.
	timeout := min(c.cfg.TryTimeout, max(c.cfg.SessionTimeout/3, minHeartbeatTimeout))
	return c.send(c.beat.id, timeout, &call.MemberHeartbeat{ExtendLease: r, Report: c.heartbeat.report})
}

// leased names the last message held of each partition: with it, the leases of
// all before it are extended, for as long as this consumer works on them. In
// mode shared it names all.
func (c *Consumer) leased() (out []call.PartitionOffset, deliveries []uint64) {
	if c.cfg.Shared {
		return c.claimed()
	}
	for _, t := range c.order {
		if n := len(t.handed); n > 0 && !c.plain {
			out = append(out, call.PartitionOffset{Partition: t.partition, Offset: t.handed[n-1].offset})
		}
	}
	return out, nil
}

// beaten handles a heartbeat's answer.
func (c *Consumer) beaten(now model.Mono, result call.ClientResult, err *model.Error) {
	if err != nil {
		c.beat.failed(now, &c.backoff, err)
		c.heartbeatFailed(err)
		return
	}
	wasPlain := c.plain
	c.plain = false
	c.beat.succeeded()
	r, ok := result.(*call.MemberHeartbeatResult)
	switch {
	case !ok:
	case r.Assignment == nil: // from a node of release 0.7.0 whose catalog lags
		c.confirm(c.cfg.SessionTimeout)
	case wasPlain || r.Assignment.ValidFor <= 0:
		// The response does not say that all leases still hold.
		c.assign(now, r.Assignment)
		c.beat.at = now.Add(c.cfg.MinBackoff)
		c.beatNow = true
	default:
		c.assign(now, r.Assignment)
		c.cfg.SessionTimeout = r.Assignment.ValidFor
		c.confirm(r.Assignment.ValidFor)
	}
}

func (c *Consumer) heartbeatFailed(err *model.Error) {
	if judge(err) != final {
		c.beatNow = c.beatNow || c.cfg.Handover
		return
	}
	if c.responses != c.heartbeat.responses {
		// A pull may have begun a new session meanwhile, whose messages the error is not about.
		c.beatNow = true
		return
	}
	if err.Reason == model.ReasonFenced && len(c.heartbeat.offsets) > 0 {
		c.dropRefusedRuns()
		c.plain = true // the leases may have ended, or the session: ask for the session alone
		c.beatNow = true
		return
	}
	// The session is over: others own the partitions by now. The next pull joins again.
	c.endSession()
	c.restart = true
}

// dropRefusedRuns forgets the partitions of an ordered heartbeat that was refused for all of them. They have moved,
// or their messages come again.
func (c *Consumer) dropRefusedRuns() {
	if c.cfg.Shared {
		return
	}
	for _, named := range c.heartbeat.offsets {
		c.dropHeld(c.tracks[named.Partition])
	}
}

// endSession forgets the messages and partitions of a session that is over.
func (c *Consumer) endSession() {
	c.Drop()
	c.handlers.validUntil = 0
	for _, t := range c.order {
		c.lose(t.partition, c.latest()+1)
	}
}
