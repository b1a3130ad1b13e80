package recovery

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// Lost nodes stay in the catalog until they are replaced, so a new partition is placed on their data directories if
// too few others remain. That is the effect of a released command. Such a partition would never have a quorum, so its
// first other replica founds it alone. As the leader, that replica reports the rest as out of the group, and repair
// adds replicas when there are nodes for them.

// noteLostDisks must follow each change of lostDisks.
func (s *Service) noteLostDisks() {
	for _, disk := range StateOf(s.host.Catalog()).LostDisks {
		if _, noted := s.firstGroupAfter[disk]; !noted {
			s.firstGroupAfter[disk] = s.host.NextGroup()
		}
	}
}

// Founders returns the first voters of a new replica's group. Nodes need not agree on them: the one that founds the
// group alone never counts the others, and those never find a quorum.
func (s *Service) Founders(g *model.Group, self model.ReplicaID) []model.ReplicaID {
	if len(s.firstGroupAfter) == 0 {
		return g.Founders
	}
	// A directory that was lost only after the group's creation may have acknowledged messages.
	neverRuns := func(id model.ReplicaID) bool {
		r, isListed := g.Member(id)
		firstGroup, isLost := s.firstGroupAfter[r.Disk]
		return isListed && isLost && g.ID >= firstGroup
	}
	remaining := slices.DeleteFunc(slices.Clone(g.Founders), neverRuns)
	lacksQuorum := len(remaining) <= len(g.Founders)/2
	if lacksQuorum && len(remaining) > 0 && remaining[0] == self {
		return remaining[:1]
	}
	return g.Founders
}
