package sim

import "time"

func init() { handlers["leader"] = (*scenario).leader }

// leader GROUP NODE [within=10s] stalls whoever else leads until that node does.
func (s *scenario) leader(c *command) {
	id, target := s.group(c, c.arg("group")), s.node(c, c.arg("node"))
	within := c.duration("within", 10*time.Second)
	for range 40 {
		n := s.waitLeader(id, within)
		if n == target {
			s.w.run(time.Second, nil) // let what the election disturbed settle
			if s.w.leaderOf(id) == target {
				return
			}
			continue
		}
		if n == nil {
			break
		}
		n.pause()
		s.w.run(within, func() bool { m := s.w.leaderOf(id); return m != nil && m != n })
		n.resume()
		s.w.run(500*time.Millisecond, nil)
	}
	c.fail("%s did not become the leader", target.id)
}
