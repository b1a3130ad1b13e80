package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	// scrubSlack is the time that a scrub may spend on each partition besides the pauses that keep its rate.
	scrubSlack = time.Second
	// maxScrubWait limits the run of a scenario with a tiny rate.
	maxScrubWait = 24 * time.Hour
)

// scrubsUnderTraffic requires that every running node ends a pass of its scrub while clients keep publishing.
func (r *Runner) scrubsUnderTraffic() (stuck string) {
	w := r.World
	traffic := r.startTraffic()
	defer traffic.stop()
	began := w.Loop.Now
	slowest := map[*world.Node]*slowestScrub{}
	for _, n := range w.Nodes {
		slowest[n] = &slowestScrub{busyUntil: began + w.Opts.Timing.ScrubEvery, peakBytes: map[model.GroupID]uint64{}}
	}
	for w.Broken == nil {
		waited := w.Loop.Now - began
		isWaiting := false
		for _, n := range w.Nodes {
			if !n.Up || n.Host.Shard().Load().ScrubAge < waited {
				continue
			}
			isWaiting = true
			slowest[n].advance(w, n)
			if w.Loop.Now >= slowest[n].busyUntil+w.Opts.Liveness || waited >= maxScrubWait {
				return fmt.Sprintf("scrub: %s has ended no pass in %v", n.ID, waited.Round(time.Second))
			}
		}
		if !isWaiting {
			break
		}
		w.Run(250*time.Millisecond, nil)
	}
	return ""
}

// slowestScrub models the slowest pass that keeps the configured rate. It reads each partition as far as that has
// grown when the pass reaches it. The sizes are measured, because compaction also writes to partitions.
type slowestScrub struct {
	next      model.GroupID // the first group that the pass has not reached
	busyUntil time.Duration
	peakBytes map[model.GroupID]uint64 // a faster pass may have reached a partition before it shrank
}

func (s *slowestScrub) advance(w *world.World, n *world.Node) {
	shard := n.Host.Shard()
	for _, group := range shard.Replicas() {
		m, ok := shard.Replica(group).Machine().(*partition.Machine)
		if !ok || group < s.next {
			continue
		}
		s.peakBytes[group] = max(s.peakBytes[group], m.Bytes())
		if w.Loop.Now >= s.busyUntil {
			reading := time.Duration(s.peakBytes[group]) * time.Second / time.Duration(w.Opts.Limits.ScrubBytes)
			s.busyUntil = w.Loop.Now + reading + scrubSlack
			s.next = group + 1
		}
	}
}
