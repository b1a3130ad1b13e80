package sim

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func init() { handlers["restore"] = (*scenario).restoreCluster }

// restore [own=true] runs `tapedeck restore` and prints its report.
func (s *scenario) restoreCluster(c *command) {
	finished := false
	q := &call.Restore{TakeOwnership: c.choice("own", "false", "true") == "true"}
	s.restore(s.client(c, "operator"), q, func(result call.ClientResult, err *model.Error) {
		if finished = true; err != nil {
			s.print("%s", failure(err))
			return
		}
		report := result.(*call.RestoreStatus)
		for _, p := range report.Partitions {
			s.print("%s/%d recovered [%d, %d)", p.Topic, p.Partition, p.Start, p.End)
		}
		for _, sub := range report.Subscriptions {
			s.print("%s clamped %d", sub.Ref, sub.Clamped)
		}
	})
	if stuck := s.until(&finished, "the restore"); stuck != "" {
		s.print("%s", stuck)
	}
}
