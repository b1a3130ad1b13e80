package consumergroup

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Recover replaces the offsets of groups by those of a backup, in a copy of a machine that has lost its quorum.
// mapVersion is that of a catalog which has their topics.
func Recover(m *Machine, saved []call.ImportGroup, now model.Wall, mapVersion uint64) {
	s := &m.state
	for _, imported := range saved {
		if g, exists := s.group(imported.Name); exists {
			s.charge(g.owner, -g.size())
			g.offsets = nil
			s.charge(g.owner, g.size())
		}
		imported.MapVersion = mapVersion
		s.apply(&command{kind: kindRequest, at: now, group: imported.Name, request: &imported})
		g, _ := s.group(imported.Name)
		g.forgetRemovedOffsets()
	}
}

// LogTime returns the time of the last change of any group, or 0.
func LogTime(m *Machine) model.Wall { return m.state.clock.Time }
