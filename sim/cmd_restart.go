package sim

func init() { handlers["restart"] = (*scenario).restart }

// restart NODE|all [version=N] starts processes that are down, optionally on another release.
func (s *scenario) restart(c *command) {
	for _, n := range s.nodes(c) {
		if n.up {
			c.fail("%s is running; stop or crash it first", n.id)
		}
		n.release = c.release(n.release)
		refused := s.w.probes[probeRollbackRefused]
		if n.start(); s.w.probes[probeRollbackRefused] > refused {
			s.print("%s needs a newer release", n.id)
		}
	}
}
