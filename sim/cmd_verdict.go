package sim

func init() { handlers["verdict"] = (*scenario).verdict }

// verdict runs what was described and prints what it came to.
func (s *scenario) verdict(c *command) {
	if len(s.plan.Topics) == 0 {
		c.fail("needs a topic")
	}
	for _, t := range s.plan.Topics {
		if int(t.Replicas) > s.plan.Nodes || t.Replicas == 0 || t.Partitions == 0 {
			c.fail("topic %s needs at least %d nodes for its replicas, and at least one partition", t.Name, t.Replicas)
		}
	}
	r := Watch(*s.plan, s.see)
	s.exit, s.hash = max(s.exit, r.Exit), r.Hash
	s.why, s.report, s.broken, s.history = r.Why, r.Report, r.Broken, r.History
	s.print("%s", r.Finding())
}
