package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// startLatecomer makes a subscription while all others are at work, and reads it from
// then on. It starts at the end or at a moment: what is published after its creation was
// answered has to reach it.
func (r *Runner) startLatecomer(topic string, number int) {
	c := r.NewClient(fmt.Sprintf("latecomer%d.%s", number, topic))
	q := &call.CreateSubscriptionCall{Topic: topic, Name: fmt.Sprintf("late%d", number),
		Settings: model.SubscriptionSettings{SessionTimeout: r.World.Opts.Load.Session,
			AckDeadline: r.World.Opts.Load.Deadline()}}
	c.later(c.rand.Between(r.World.Opts.Safety/8, r.World.Opts.Safety*3/4), func() {
		if r.healed {
			return
		}
		q.Start.Kind = model.StartLatest
		if back := c.rand.Between(0, 10*time.Second); c.rand.IntN(3) == 0 {
			q.Start = model.Start{Kind: model.StartTime, Time: world.Epoch + model.Wall(max(r.World.Loop.Now-back, 1))}
		}
		r.owed = append(r.owed, r.must(c, q, func(call.ClientResult) {
			ref := topic + "/" + q.Name
			r.Refs = append(r.Refs, ref)
			r.probe("latecomer")
			r.startConsumer(ref, 1, 0)
			if r.healed { // whoever was to drain the others was started before
				r.startConsumer(ref, 100, 0)
			}
		}))
	})
}
