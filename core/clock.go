package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A wall clock is trusted if it agrees with the other nodes' and has no pending step. Leaders record
// a loss of trust in their logs, so that a restart cannot make a step look like downtime.

// recordClockEvery is the interval at which leaders check whether their logs know the clock's state.
const recordClockEvery = 5 * time.Second

// skewMargin keeps a leader whose clock is near the limit from trading leadership with a peer that finds it right.
const skewMargin = time.Second

// wallClock is the state of this node's wall clock.
type wallClock struct {
	*env
	peers *peerSet
	clockStepWatch
	recordAt model.Mono
	// wrongFor is how long all comparisons have found this node's clock wrong, up to comparedAt.
	wrongFor   time.Duration
	comparedAt model.Mono
	// aheadAt is when this clock was last seen ahead of most others, or 0. If they come to agree with it, the cluster's
	// time has stepped forward, although this node saw no step or has forgotten it in a restart.
	aheadAt model.Wall
}

// clockRecorder is a state machine whose log carries time.
type clockRecorder interface{ RecordClock(h group.Host) }

// watch is called at the start of every step.
func (c *wallClock) watch() {
	switch c.Observe(c.now, c.cfg.Timing.MaxSkew) {
	case clockstepNone:
		return
	case clockstepStepped:
		c.note("the system clock stepped by %v: retention by time pauses, and append times ignore the step, "+
			"for up to %v; correct the clock if it is wrong", c.Pending().Round(time.Second), acceptClockStepAfter)
	case clockstepCorrected:
		c.info("the system clock was corrected")
	case clockstepAccepted:
		c.info("accepted the step of the system clock")
		c.aheadAt = 0 // it was a time before the step
	}
	c.recordAt = c.now.Mono
}

// clockTick accepts a step to the other nodes' time, and lets the leaders here record the clock's state.
func (s *Shard) clockTick() {
	if s.clock.Pending() != 0 {
		if skews := s.peers.skews(); len(skews) > 0 && s.clock.tolerable(skews) {
			s.clock.Confirm()
		}
	}
	if s.now.Mono < s.clock.recordAt || s.clock.awaitsPeerClocks() && s.clock.Pending() == 0 {
		return
	}
	s.clock.recordAt = s.now.Mono.Add(recordClockEvery)
	if s.clock.isAheadOfMost() {
		s.clock.aheadAt = s.now.Wall
	}
	for _, m := range s.members {
		if r, ok := m.machine.(clockRecorder); ok && m.r.Leading() {
			r.RecordClock(m)
		}
	}
}

// trusted compares this node's wall clock with the median of all nodes heard from recently,
// itself included. With two nodes that disagree, neither trusts its own.
func (c *wallClock) trusted() bool {
	trusted := c.Pending() == 0 && !c.awaitsPeerClocks() && c.tolerable(append(c.peers.skews(), 0))
	if !trusted {
		c.cfg.Probe.Hit(probe.ClockNotTrusted)
	}
	return trusted
}

// isAheadOfMost reports whether a majority of the known clocks is behind this one, which has no pending step.
func (c *wallClock) isAheadOfMost() bool {
	skews := append(c.peers.skews(), 0)
	slices.Sort(skews)
	return c.Pending() == 0 && skews[len(skews)/2] < -c.cfg.Timing.MaxSkew
}

// awaitsPeerClocks reports whether the node has just started and no peer could contradict it yet.
func (c *wallClock) awaitsPeerClocks() bool {
	return c.now.Mono.Sub(c.env.started) < reachableFor && len(c.peers.all) > 0 &&
		!slices.ContainsFunc(c.peers.all, c.peers.reachable)
}

// skews returns how far the reachable peers' clocks are ahead. A peer's clock is assumed to have
// followed the monotonic clock since its last packet.
func (ps *peerSet) skews() []time.Duration {
	skews := make([]time.Duration, 0, 8)
	for _, p := range ps.all {
		if ps.reachable(p) {
			skews = append(skews, ps.skew(p))
		}
	}
	return skews
}

func (ps *peerSet) skew(p *peer) time.Duration {
	return time.Duration(p.wall-ps.now.Wall) + ps.now.Mono.Sub(p.liveness.HeardAt())
}

// compare finds the clocks that differ from the median, for the choice of leaders. It ignores pending steps,
// which peers cannot see: they would hand the leadership back.
func (c *wallClock) compare() {
	own := time.Duration(c.steady(c.now) - c.now.Wall)
	skews := append(c.peers.skews(), own)
	slices.Sort(skews)
	distance := func(skew time.Duration) time.Duration {
		return max((skews[(len(skews)-1)/2] - skew).Abs(), (skews[len(skews)/2] - skew).Abs())
	}
	for _, p := range c.peers.all {
		p.wrongClock = c.peers.reachable(p) && distance(c.peers.skew(p)) > c.cfg.Timing.MaxSkew
	}
	elapsed := c.now.Mono.Sub(c.comparedAt)
	c.comparedAt = c.now.Mono
	if distance(own) <= c.cfg.Timing.MaxSkew+skewMargin || elapsed > recordClockEvery {
		c.wrongFor = 0
		return
	}
	c.wrongFor += elapsed
}

// tolerable reports whether the median is within the allowed skew. Of an even number, both middle values count.
func (c *wallClock) tolerable(skews []time.Duration) bool {
	slices.Sort(skews)
	return max(skews[(len(skews)-1)/2].Abs(), skews[len(skews)/2].Abs()) <= c.cfg.Timing.MaxSkew
}

// MedianWall returns the median of the nodes' clocks, or 0 if fewer than three are known.
func (m *member) MedianWall() model.Wall {
	if len(m.s.peers.skews()) < 2 {
		return 0
	}
	median, _ := m.ClusterTime()
	return median
}

// LastForwardStep implements group.Host.
func (m *member) LastForwardStep() model.Wall { return max(m.s.clock.lastForward(), m.s.clock.aheadAt) }
