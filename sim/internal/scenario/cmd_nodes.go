package scenario

import (
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// crash NODE|all [unsynced=lose|keep|torn] stops a process.
func (s *scenario) crash(c *command) {
	keep := config.Unsynced(c.choice("unsynced", string(config.LoseUnsynced), string(config.KeepUnsynced),
		string(config.TearUnsynced)))
	for _, n := range s.nodes(c) {
		n.Crash(keep)
	}
}

// stop NODE|all ends a process as an operator does: it hands over what it leads first.
func (s *scenario) stop(c *command) {
	nodes := s.nodes(c)
	down := 0
	for _, n := range nodes {
		n.Stop(func() { down++ })
	}
	s.World.Run(2*core.HandOverTime+core.FinalBackupTime, func() bool { return down == len(nodes) })
}

// restart NODE|all [version=N] starts processes that are down, optionally on another release.
func (s *scenario) restart(c *command) {
	for _, n := range s.nodes(c) {
		if n.Up {
			c.fail("%s is running; stop or crash it first", n.ID)
		}
		n.Release = c.release(n.Release)
		refused := s.World.Probes[world.ProbeRollbackRefused]
		if n.Start(); s.World.Probes[world.ProbeRollbackRefused] > refused {
			s.print("%s needs a newer release", n.ID)
		}
	}
}

// roll [within=30s] restarts every node, one after the other, each when the cluster
// is whole again, and prints what is missing if that does not come about.
func (s *scenario) roll(c *command) {
	within := c.duration("within", 30*time.Second)
	const done = "every node restarted in turn"
	over, before := false, s.World.Probes[done]
	faults.RestartInTurn(s.World, 0, func() bool { return over })
	s.World.Run(within, func() bool { return s.World.Probes[done] > before })
	if over = true; s.World.Probes[done] == before {
		s.print("not done: %s", s.World.Unsettled())
	}
}

// pause NODE|all [part=process|loop] suspends a process, or only its event loop.
func (s *scenario) pause(c *command) {
	onlyLoop := c.choice("part", "process", "loop") == "loop"
	for _, n := range s.nodes(c) {
		if onlyLoop {
			n.BlockLoop(true)
		} else {
			n.Pause()
		}
	}
}

func (s *scenario) resume(c *command) {
	for _, n := range s.nodes(c) {
		n.BlockLoop(false)
		n.Resume()
	}
}

// clock NODE jump=-3s moves a wall clock; stands=true stops it, and false sets it right.
func (s *scenario) clock(c *command) {
	n := s.node(c, c.arg("node"))
	if c.has("stands") {
		if c.choice("stands", "true", "false") == "true" {
			faults.Freeze(s.World, n)
		} else {
			n.Clock.Thaw(s.World.Loop.Now)
		}
		return
	}
	by := c.duration("jump", 0)
	n.MoveClock(by)
	s.World.Fault(n.ID, world.KindClock, "wall clock jumps by %v", by)
}
