package sim

import "time"

func init() { handlers["run"] = (*scenario).advance }

// maxRun is the most virtual time that one run may let pass.
const maxRun = 1000 * time.Hour

// run DURATION lets virtual time pass.
func (s *scenario) advance(c *command) {
	d := c.parseDuration(c.arg("duration"))
	if d > maxRun {
		c.fail("%v exceeds the maximum of %v", d, maxRun)
	}
	s.w.run(d, nil)
}
