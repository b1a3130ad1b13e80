package partition

import (
	"github.com/tapedeck/tapedeck/core/group"
)

// warnings lists the background work that has paused or failed, unless the status has a field for it.
func (m *Machine) warnings(h group.Host) (found []string) {
	l := m.lead
	if l == nil {
		return nil
	}
	if l.clock.Untrusted && !h.WallTrusted() {
		found = append(found, "deletion by age is paused, because the leader's clock has stepped or differs from "+
			"the other nodes'; check the time service")
	}
	if l.compactor != nil {
		found = append(found, l.compactor.Warnings()...)
	}
	return found
}
