package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	// batchOverheadBytes is more than a batch of one message takes besides the padding of its payload.
	batchOverheadBytes = 200
	// maxScrubWait keeps a scenario with a tiny rate from overflowing the deadline.
	maxScrubWait = 24 * time.Hour
)

// scrubsUnderTraffic requires that every running node ends a pass of its scrub while clients keep publishing.
func (r *Runner) scrubsUnderTraffic() (stuck string) {
	w := r.World
	traffic := r.startTraffic()
	defer traffic.stop()
	began := w.Loop.Now
	within := w.Opts.Liveness
	for _, n := range w.Nodes {
		if n.Up {
			within = max(within, w.Opts.Liveness+r.longestScrub(n))
		}
	}
	return r.eventuallyBy(within, within, func() string {
		for _, n := range w.Nodes {
			if n.Up && n.Host.Shard().Load().ScrubAge >= w.Loop.Now-began {
				return fmt.Sprintf("scrub: %s has ended no pass in %v", n.ID, within.Round(time.Second))
			}
		}
		return ""
	})
}

// longestScrub returns the time in which a node's next pass must end, at the configured rate.
func (r *Runner) longestScrub(n *world.Node) time.Duration {
	o, shard := &r.World.Opts, n.Host.Shard()
	var storedBytes uint64
	for _, group := range shard.Replicas() {
		if m, ok := shard.Replica(group).Machine().(*partition.Machine); ok {
			storedBytes += m.Bytes()
		}
	}
	readRate := float64(o.Limits.ScrubBytes)
	writeRate := float64(batchOverheadBytes+o.Load.Payload) / publishEvery.Seconds() // of each topic
	seconds := o.Timing.ScrubEvery.Seconds() + float64(storedBytes)/readRate
	// Each partition grows until the pass reaches it.
	for _, t := range o.Topics {
		partitions := r.partitions(t.Name)
		for range partitions {
			seconds += seconds * writeRate / float64(partitions) / readRate
		}
	}
	return time.Duration(min(seconds, maxScrubWait.Seconds()) * float64(time.Second))
}
