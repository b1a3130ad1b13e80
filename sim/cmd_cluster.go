package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
)

func init() { handlers["cluster"] = (*scenario).cluster }

func (s *scenario) cluster(c *command) {
	if s.run != nil || s.plan != nil {
		c.fail("can appear only once in a file")
	}
	o := calm(c)
	w := newWorld(o, s.see)
	s.run = &run{w: w, counts: map[string]uint32{}, processed: map[message]bool{}}
	s.rec = &recorder{w: w}
	for _, n := range w.nodes {
		n.start()
	}
	if c.has("topic") {
		s.makeTopic(c, c.str("topic", ""))
	}
}

// calm is a world in which nothing happens by chance: fixed delays, no faults.
func calm(c *command) Options {
	ms := time.Millisecond
	if !c.has("seed") {
		c.fail("requires seed= so that the run is reproducible")
	}
	o := Options{Seed: c.num("seed", 0), Nodes: int(c.num("nodes", 3)), Coordinators: uint32(c.num("coordinators", 1)),
		Liveness: 60 * time.Second,
		Network:  NetworkOptions{MinDelay: ms, MaxDelay: ms, ClientMinDelay: ms / 2, ClientMaxDelay: ms / 2},
		Disk:     DiskOptions{MinSync: ms, MaxSync: ms, MinWrite: ms / 10, MaxWrite: ms / 10},
	}
	if o.Nodes < 1 || o.Nodes > 9 {
		c.fail("nodes=%d is outside the range 1 to 9", o.Nodes)
	}
	o.Limits.FreeLow = c.num("free", 1)
	o.Limits.FreeHigh = 2 * o.Limits.FreeLow
	o.Limits.WindowEntries = int(c.num("window", 0))
	o.Limits.HotBytes = int(c.num("hot", 0))
	o.Limits.RecentBytes = int(c.num("recent", 0))
	o.Limits.SegmentBytes = int64(c.num("segment", 0))
	o.Limits.CheckpointBytes = int64(c.num("checkpoint", 0))
	o.Objects.Latency, o.Timing.BackupEvery = c.duration("store", 0), time.Second
	o.Limits.ObjectPageEntries = int(c.num("page", 0))
	o.Operator.Upgrade.From = c.release(compat.Latest())
	return o
}
