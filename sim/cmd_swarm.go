package sim

func init() { handlers["swarm"] = (*scenario).swarm }

// swarm seed= [nodes=3] [coordinators=1] [safety=40s] [liveness=1m] begins the
// description of a run with clients and faults of its own.
func (s *scenario) swarm(c *command) {
	if s.run != nil || s.plan != nil {
		c.fail("must be the first command; a file has one cluster or one swarm")
	}
	if !c.has("seed") {
		c.fail("requires seed= so that the run is reproducible")
	}
	o := Calm(c.num("seed", 0))
	o.Nodes, o.Coordinators = int(c.num("nodes", 3)), uint32(c.num("coordinators", 1))
	o.Safety, o.Liveness = c.duration("safety", o.Safety), c.duration("liveness", o.Liveness)
	if o.Nodes < 1 || o.Nodes > 9 {
		c.fail("nodes=%d is outside the range 1 to 9", o.Nodes)
	}
	s.plan = &o
}
