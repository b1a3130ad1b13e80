package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// longNackDelay outlasts an election, so that delays span changes of the coordinator's leader.
const longNackDelay = 12 * time.Second

// maybePostpone sometimes nacks the message that just arrived with a long delay, in runs
// whose clocks start close enough to judge it. The choice must not depend on the fault
// options, which differ between a seed and its replay as a scenario.
func (c *worker) maybePostpone() {
	if c.run.healed || c.run.World.Opts.Clock.MaxOffset > time.Second || c.rand.IntN(4) > 0 {
		return
	}
	m := c.held[len(c.held)-1]
	c.held = c.held[:len(c.held)-1]
	offsets, deliveries := c.spell(m)
	c.Ask(&call.Nack{Subscription: c.ref, Member: m.member, Generation: m.generation, Offsets: offsets,
		Deliveries: deliveries, Delay: c.run.paced(longNackDelay)}, 2*time.Second, func(call.ClientResult, *model.Error) {})
}
