package sim

func init() { handlers["disk"] = (*scenario).disk }

// disk NODE ok|slow|stalled: a stalled journal completes nothing.
func (s *scenario) disk(c *command) {
	n := s.node(c, c.arg("node"))
	switch state := c.arg("state"); state {
	case "ok":
		n.slow = false
		n.unstall()
	case "slow":
		n.slow = true
	case "stalled":
		n.stalled = true
	default:
		c.fail("%q is not one of ok, slow, stalled", state)
	}
}
