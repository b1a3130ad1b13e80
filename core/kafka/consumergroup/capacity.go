package consumergroup

import "github.com/tapedeck/tapedeck/core/capacity"

// NoteUsage reports the group with the most members. UsedRatio reports the groups' size.
func NoteUsage(m *Machine, usage *capacity.Usage) {
	for _, g := range m.state.groups {
		usage.Note(capacity.GroupMembers, g.Name, int64(len(g.members)), int64(m.config.MaxMembers))
	}
}
