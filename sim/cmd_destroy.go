package sim

func init() { handlers["destroy"] = (*scenario).destroy }

// destroy replaces all nodes by a new, empty cluster on the same object store.
func (s *scenario) destroy(c *command) {
	if s.w.objects.store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	s.w.closeEngines()
	s.run = s.successor(s.w.objects.store.Clone(), s.see.Line)
	clear(s.calls)
}
