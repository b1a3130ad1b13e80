package sim

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// longNackDelay outlasts an election, so that delays span changes of the coordinator's leader.
const longNackDelay = 12 * time.Second

// maybePostpone sometimes nacks the message that just arrived with a long delay, in runs
// whose clocks start close enough to judge it. The choice must not depend on the fault
// options, which differ between a seed and its replay as a scenario.
func (c *worker) maybePostpone() {
	if c.run.healed || c.run.w.opts.Clock.MaxOffset > time.Second || c.rand.IntN(4) > 0 {
		return
	}
	m := c.held[len(c.held)-1]
	c.held = c.held[:len(c.held)-1]
	offsets, deliveries := c.spell(m)
	c.ask(&call.Nack{Subscription: c.ref, Member: m.member, Generation: m.generation, Offsets: offsets,
		Deliveries: deliveries, Delay: longNackDelay}, 2*time.Second, func(call.ClientResult, *model.Error) {})
}

// guaranteedDelay returns the part of a nack's delay that must hold under any fault of this
// run. A new leader resumes a delay by its wall clock, and only from cluster version 2 on.
func (w *World) guaranteedDelay(delay time.Duration) checker.Moment {
	if !w.clocksAgree() || cmp.Or(w.opts.Operator.Upgrade.From, compat.Latest()) < compat.V2 {
		return 0
	}
	drift := (w.loop.now + delay) / million * time.Duration(w.opts.Clock.MaxDrift)
	return checker.Moment(max(0, delay*9/10-2*(w.opts.Clock.MaxOffset+drift)))
}
