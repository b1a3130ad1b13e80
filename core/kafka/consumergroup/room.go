package consumergroup

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file divides a coordinator's bytes for consumer groups. A group is charged in full to its owner: the
// principal whose request last made it larger. A principal therefore cannot add to the charge of another.

// principalBytes is the part of a coordinator's limit that the groups of one owner may take. It is below
// newGroupBytes, so the others can still create groups.
func principalBytes(limit int) int { return limit / 2 }

// newGroupBytes is the part of a limit that new groups may fill. Existing groups need the rest to rebalance.
func newGroupBytes(limit int) int { return limit - limit/4 }

// room is the number of bytes that a command may add to a group.
type room struct {
	bytes     int
	principal string // set if its share is the tighter limit
}

// roomFor returns the room of a principal's command. The principal is empty without authentication.
func (s *state) roomFor(g *consumerGroup, exists bool, principal string, limit int) room {
	total, share := limit, principalBytes(limit)
	used, owned := s.bytes, s.owned[principal]
	if !exists {
		total, share = newGroupBytes(total), newGroupBytes(share)
		used += g.size()
	}
	if g.owner != principal {
		owned += g.size() // any growth makes the principal the owner
	}
	if principal != "" && share-owned < total-used {
		return room{max(0, share-owned), principal}
	}
	return room{bytes: max(0, total-used)}
}

// limitFor returns the limit that the leader proposes with a request. A join or sync of an existing group gets a
// higher one if offsets take most of the room, as they also can after the limit was lowered. Members thus always
// have half of the limit, and those of one principal a quarter.
func (s *state) limitFor(req call.Request, limit int) int {
	switch req := req.(type) {
	case *call.JoinGroup:
		return s.limitForMembers(req.Group, req.Principal, limit)
	case *call.SyncGroup:
		return s.limitForMembers(req.Group, req.Principal, limit)
	case *call.ConsumerHeartbeat:
		return s.limitForMembers(req.Group, req.Principal, limit)
	}
	return limit
}

func (s *state) limitForMembers(name, principal string, limit int) int {
	g, exists := s.group(name)
	reserve := limit / 2
	if !exists || s.bytes <= principalBytes(limit-reserve) {
		return limit
	}
	// These are the bytes that remain when all members have left.
	lasting, owned := s.bytes, 0
	if principal != "" {
		owned = s.owned[principal]
		if g.owner != principal {
			owned += g.size()
		}
	}
	for _, other := range s.groups {
		members := other.memberSize()
		lasting -= members
		if principal != "" && (other == g || other.owner == principal) {
			owned -= members
		}
	}
	// The factor is the inverse of principalBytes.
	return max(limit, lasting+reserve, 2*owned+reserve)
}

// exceeded returns the error for a command that needs more.
func (r room) exceeded() *model.Error {
	if r.principal == "" {
		return refuse(call.ReasonGroupFull, "the coordinator has no room for more consumer group data; delete unused groups")
	}
	return refuse(call.ReasonGroupFull,
		"principal %q has used its share of the coordinator's room for consumer groups; delete unused groups", r.principal)
}

// charge adds bytes to the total and to an owner's sum, or subtracts them if they are negative.
func (s *state) charge(owner string, bytes int) {
	s.bytes += bytes
	if owner == "" {
		return
	}
	if s.owned == nil {
		s.owned = map[string]int{}
	}
	s.owned[owner] += bytes
	if s.owned[owner] == 0 {
		delete(s.owned, owner)
	}
}

// UsedRatio returns the share of the room for new groups that is taken: of the coordinator's, or of a
// principal's if that is higher.
func (m *Machine) UsedRatio() float64 {
	limit, most := m.config.StateBytes, 0
	for _, bytes := range m.state.owned { // order: only the maximum is used
		most = max(most, bytes)
	}
	ofCoordinator := float64(m.state.bytes) / float64(newGroupBytes(limit))
	ofPrincipal := float64(most) / float64(newGroupBytes(principalBytes(limit)))
	return max(ofCoordinator, ofPrincipal)
}
