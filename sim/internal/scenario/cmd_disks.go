package scenario

import (
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// disk NODE ok|slow|stalled: a stalled journal completes nothing.
func (s *scenario) disk(c *command) {
	n := s.node(c, c.arg("node"))
	switch state := c.arg("state"); state {
	case "ok":
		n.Slow = false
		n.Unstall()
	case "slow":
		n.Slow = true
	case "stalled":
		n.Stalled = true
	default:
		c.fail("%q is not one of ok, slow, stalled", state)
	}
}

// fill NODE free=0 leaves a disk so many bytes.
func (s *scenario) fill(c *command) {
	n := s.node(c, c.arg("node"))
	watched := n.Harm.Watching
	faults.Fill(n, c.num("free", 0))
	if n.Up && !watched {
		n.WatchDisk()
	}
}

// failing NODE sync|write|read [where=PREFIX] makes the next such call fail.
func (s *scenario) failing(c *command) {
	n := s.node(c, c.arg("node"))
	op, ok := faults.DiskCalls[c.arg("call")]
	if !ok {
		c.fail("the call must be sync, write or read")
	}
	faults.Failing(n, op, c.str("where", ""))
}

// mend NODE ends what fill and failing did.
func (s *scenario) mend(c *command) { s.node(c, c.arg("node")).Disk.Heal() }

// damage NODE [where=PREFIX] changes durable bytes of a stopped node's folder.
func (s *scenario) damage(c *command) {
	n := s.down(c)
	if c.has("payload") {
		if !faults.DamageMessage(n, []byte(c.str("payload", "")), c.choice("file", "corrupt", "missing") == "missing") {
			c.fail("no segment file of %s has this payload", n.ID)
		}
		return
	}
	if !faults.Corrupt(n, s.World.Harms, c.str("where", "")) {
		c.fail("there is nothing to damage")
	}
}

// wipe NODE takes a stopped node's folder away.
func (s *scenario) wipe(c *command) { s.down(c).Wipe() }

// copy NODE keeps a copy of a folder, for setback.
func (s *scenario) copyFolder(c *command) {
	n := s.node(c, c.arg("node"))
	n.Harm.Setback = n.Disk.Clone()
}

// setback NODE gives a stopped node the copy in its folder's place.
func (s *scenario) setBack(c *command) {
	n := s.down(c)
	if n.Harm.Setback == nil {
		c.fail("there is no copy of %s", n.ID)
	}
	faults.SetBackTo(n, n.Harm.Setback.Clone())
}

// down is a node that a command needs to be stopped.
func (s *scenario) down(c *command) *world.Node {
	n := s.node(c, c.arg("node"))
	if n.Up {
		c.fail("%s is running; crash it first", n.ID)
	}
	return n
}
