package world

import (
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const probeMixedSettings = "node starts with its own settings"

// customize returns the settings of one start of the node.
func (n *Node) customize(c node.Config) node.Config {
	if rate := n.World.Opts.Harm.MixedSettings; rate > 0 && n.rand.Hit(rate) {
		n.World.Probe(probeMixedSettings)
		c.Core = mixSettings(n.rand, c.Core.WithDefaults())
	}
	n.mistakeFlags(&c)
	for _, configure := range n.World.Configure {
		configure(&c)
	}
	return c
}

// mixSettings redraws settings that nodes need not share. If Apply reads one, replicas diverge.
// The invariants use the run's memory limits and timeouts as bounds, so those only get lower.
func mixSettings(s *random.Stream, c core.Config) core.Config {
	l, t := &c.Limits, &c.Timing
	vary(s, &l.WindowEntries, min(l.WindowEntries, 16))
	vary(s, &l.RecentBytes, min(l.RecentBytes, 16<<10))
	vary(s, &l.StepBytes, min(l.StepBytes, 1<<10))
	vary(s, &l.WindowBytes, 4<<10, 4<<20)
	vary(s, &l.InflightMessages, 2, 64)
	vary(s, &l.InflightBytes, 16<<10, 8<<20)
	vary(s, &l.UncommittedBytes, 16<<10, 16<<20)
	vary(s, &l.HotBytes, 1<<10, 4<<20)
	vary(s, &l.CheckpointBytes, 16<<10, 1<<20)
	vary(s, &l.SegmentBytes, 2<<10, 16<<10, 256<<10)
	vary(s, &l.SegmentAge, 5*time.Second, time.Hour)
	vary(s, &l.StraightBytes, -1, 1, 300)
	vary(s, &l.MaxAhead, 12, 100_000)
	vary(s, &l.StateBytes, 4<<10, 32<<20)
	vary(s, &l.MaxSegments, 16, 4096)
	vary(s, &l.ObjectPageEntries, 2, 8)
	vary(s, &l.ObjectBlockBytes, 256, 16<<10)
	vary(s, &t.Heartbeat, t.Heartbeat*4/5)
	vary(s, &t.Election, t.Election*4/5)
	vary(s, &t.MarkAfter, 20*time.Millisecond, config.MaxMarkAfter)
	return c
}

// vary replaces a setting half of the time.
func vary[T any](s *random.Stream, setting *T, values ...T) {
	*setting = random.Pick(s, *setting, random.Pick(s, values...))
}
