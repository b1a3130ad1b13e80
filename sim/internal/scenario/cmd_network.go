package scenario

import "github.com/tapedeck/tapedeck/sim/internal/faults"

// cut from= to= [both=true] loses packets, those in flight, too.
func (s *scenario) cut(c *command) {
	for _, p := range s.pairs(c) {
		s.World.CutOneWay(p[0], p[1])
	}
}

// isolate NODE cuts a node off from all others, both ways.
func (s *scenario) isolate(c *command) {
	n := s.node(c, c.arg("node"))
	for _, p := range s.World.IDs {
		if p != n.ID {
			s.World.CutBoth(n.ID, p)
		}
	}
}

// bridge NODE leaves two halves that hear each other only through that node.
func (s *scenario) bridge(c *command) { faults.Bridge(s.World, s.node(c, c.arg("node"))) }

// slow from= to= [both=true] makes links fifty times as slow.
func (s *scenario) slow(c *command) {
	for _, p := range s.pairs(c) {
		s.World.SlowLink(p[0], p[1])
	}
}

// hold from= to= [both=true] keeps packets back, in order.
func (s *scenario) hold(c *command) {
	for _, p := range s.pairs(c) {
		s.World.Network("hold", p[0], p[1])
		s.World.Net.Hold(p[0], p[1])
	}
}

// release from= to= [both=true] delivers what is held.
func (s *scenario) release(c *command) {
	for _, p := range s.pairs(c) {
		s.World.Network("release", p[0], p[1])
		s.World.Net.Release(p[0], p[1])
	}
}

// heal [from= to= [both=true]] mends links; all of them if none is named.
func (s *scenario) heal(c *command) {
	if !c.has("from") {
		s.World.Net.HealAll(s.World.IDs)
		return
	}
	for _, p := range s.pairs(c) {
		s.World.HealOneWay(p[0], p[1])
	}
}

// bandwidth mbit=N [from= to= [both=true]] limits links; all of them if none is named. 0 lifts the limit.
func (s *scenario) bandwidth(c *command) {
	rate := int(c.num("mbit", 0)) * 1_000_000 / 8
	if !c.has("from") {
		s.World.Net.Bandwidth = rate
		return
	}
	for _, p := range s.pairs(c) {
		s.World.Net.Limit(p[0], p[1], rate)
	}
}
