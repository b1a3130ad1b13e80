package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/checker"
)

func init() { handlers["check"] = (*scenario).check }

// check mends everything, waits for the cluster to come to rest, reads back
// every log and cursor, and prints the verdicts' line.
func (s *scenario) check(c *command) {
	s.w.net.HealAll(s.w.ids)
	s.w.choices = nil
	s.w.healHarm()
	s.w.objects.heal()
	for _, n := range s.w.nodes {
		n.slow = false
		n.unstall()
		n.resume()
		if !n.up && !n.harm.retired {
			n.start()
		}
	}
	s.final = checker.Final{}
	stuck := s.readBack(s.client(c, "final"))
	if stuck == "" {
		stuck = s.eventually(30*time.Second, s.w.unsettled)
	}
	if stuck == "" {
		stuck = s.eventually(30*time.Second, s.w.diverging)
	}
	if s.w.broken != nil {
		return // printed by execute
	}
	report := checker.Check(&s.rec.history, s.final)
	s.report, s.why = report, stuck
	s.print("%s", report.Line())
	for _, f := range report.Failures() {
		s.print("%s: %s", f.Name, f.Detail)
		s.why = f.Name + ": " + f.Detail
	}
	switch {
	case report.Result() == checker.Failed:
		s.exit = SafetyBroken
	case stuck != "":
		s.print("%s", stuck)
		s.exit = max(s.exit, LivenessBroken)
	}
}
