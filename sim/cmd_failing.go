package sim

func init() { handlers["failing"] = (*scenario).failing }

// failing NODE sync|write|read [where=PREFIX] makes the next such call fail.
func (s *scenario) failing(c *command) {
	n := s.node(c, c.arg("node"))
	op, ok := diskCalls[c.arg("call")]
	if !ok {
		c.fail("the call must be sync, write or read")
	}
	n.failing(op, c.str("where", ""))
}
