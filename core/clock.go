package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/clockstep"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A wall clock is trusted if it agrees with the other nodes' and has no pending step. Leaders record
// a loss of trust in their logs, so that a restart cannot make a step look like downtime.

// recordClockEvery is the interval at which leaders check whether their logs know the clock's state.
const recordClockEvery = 5 * time.Second

// wallClock is the state of this node's wall clock.
type wallClock struct {
	clockstep.Watch
	recordAt model.Mono
}

// clockRecorder is a state machine whose log carries time.
type clockRecorder interface{ RecordClock(h group.Host) }

// watchClock is called at the start of every step.
func (s *Shard) watchClock() {
	switch s.clock.Observe(s.now, s.cfg.Timing.MaxSkew) {
	case clockstep.None:
		return
	case clockstep.Stepped:
		s.note("the system clock stepped by %v: retention by time pauses, and append times ignore the step, "+
			"for up to %v; correct the clock if it is wrong", s.clock.Pending().Round(time.Second), clockstep.AcceptAfter)
	case clockstep.Corrected:
		s.info("the system clock was corrected")
	case clockstep.Accepted:
		s.info("accepted the step of the system clock")
	}
	s.clock.recordAt = s.now.Mono
}

// clockTick accepts a step to the other nodes' time, and lets the leaders here record the clock's state.
func (s *Shard) clockTick() {
	if s.clock.Pending() != 0 {
		if skews := s.peerSkews(); len(skews) > 0 && s.tolerable(skews) {
			s.clock.Confirm()
		}
	}
	if s.now.Mono < s.clock.recordAt || s.awaitsPeerClocks() && s.clock.Pending() == 0 {
		return
	}
	s.clock.recordAt = s.now.Mono.Add(recordClockEvery)
	for _, m := range s.members {
		if r, ok := m.machine.(clockRecorder); ok && m.r.Leading() {
			r.RecordClock(m)
		}
	}
}

// wallTrusted compares this node's wall clock with the median of all nodes heard from recently,
// itself included. With two nodes that disagree, neither trusts its own.
func (s *Shard) wallTrusted() bool {
	trusted := s.clock.Pending() == 0 && !s.awaitsPeerClocks() && s.tolerable(append(s.peerSkews(), 0))
	if !trusted {
		s.cfg.Probe.Hit(probe.ClockNotTrusted)
	}
	return trusted
}

// awaitsPeerClocks reports whether the node has just started and no peer could contradict it yet.
func (s *Shard) awaitsPeerClocks() bool {
	return s.now.Mono.Sub(s.started) < reachableFor && len(s.peers) > 0 && !slices.ContainsFunc(s.peers, s.reachable)
}

// peerSkews returns how far the reachable peers' clocks are ahead. A peer's clock is assumed to have
// followed the monotonic clock since its last packet.
func (s *Shard) peerSkews() []time.Duration {
	skews := make([]time.Duration, 0, 8)
	for _, p := range s.peers {
		if s.reachable(p) {
			skews = append(skews, time.Duration(p.wall-s.now.Wall)+s.now.Mono.Sub(p.heard))
		}
	}
	return skews
}

// tolerable reports whether the median is within the allowed skew. Of an even number, both middle values count.
func (s *Shard) tolerable(skews []time.Duration) bool {
	slices.Sort(skews)
	return max(skews[(len(skews)-1)/2].Abs(), skews[len(skews)/2].Abs()) <= s.cfg.Timing.MaxSkew
}

// LastForwardStep implements group.StepWatcher.
func (m *member) LastForwardStep() model.Wall { return m.s.clock.LastForward() }
