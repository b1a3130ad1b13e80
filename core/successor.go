package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file chooses the next leader of a group.

// candidate is what a leader knows of a replica.
type candidate struct {
	model.Replica
	canLead, stopping, lowDisk, unfit bool
}

// successorRule returns a candidate's rank, of which the lowest is best, and whether it may lead at all.
type successorRule func(candidate) (rank int, eligible bool)

// rankSuccessors returns the eligible candidates, best first. Equal ones keep their order.
func rankSuccessors(candidates []candidate, rule successorRule) []candidate {
	candidates = slices.DeleteFunc(candidates, func(c candidate) bool {
		_, eligible := rule(c)
		return !eligible
	})
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		first, _ := rule(a)
		second, _ := rule(b)
		return cmp.Compare(first, second)
	})
	return candidates
}

func anyReplica(c candidate) (int, bool) { return 0, c.ID != 0 }

func fitFirst(c candidate) (int, bool) {
	if c.unfit {
		return 1, c.canLead
	}
	return 0, c.canLead
}

func (s *Shard) candidates(replicas []model.Replica) []candidate {
	candidates := make([]candidate, len(replicas))
	for i, r := range replicas {
		candidates[i] = candidate{Replica: r, canLead: s.peers.canLead(r), stopping: s.peers.isStopping(r.Node),
			lowDisk: s.lowDisk(r.Node), unfit: s.unfit(r.Node)}
	}
	return candidates
}

// tryInTurn reports whether a transfer to one of the candidates has begun.
func tryInTurn(ranked []candidate, transfer func(model.ReplicaID) bool) bool {
	return slices.ContainsFunc(ranked, func(c candidate) bool { return transfer(c.ID) })
}

// transferLeadership implements replica.Config.TransferLeadership.
func (m *member) transferLeadership() bool {
	var voters []candidate
	for _, id := range m.r.Voters() {
		voters = append(voters, candidate{Replica: model.Replica{ID: model.ReplicaID(id)}})
	}
	return tryInTurn(rankSuccessors(voters, anyReplica), m.r.TransferTo)
}

// fitSuccessor returns the replica that should take over from an unfit leader.
func (s *Shard) fitSuccessor(m *member) (model.ReplicaID, bool) {
	if !s.fitness.unfit {
		return 0, false
	}
	ranked := rankSuccessors(s.candidates(m.r.Group().Replicas), func(c candidate) (int, bool) {
		// A node that is low on disk space would hand the group back.
		return 0, !c.Learner && c.canLead && m.r.InSync(c.ID) && !c.unfit && !c.lowDisk
	})
	if len(ranked) == 0 {
		return 0, false
	}
	return ranked[0].ID, true
}

// preferred returns the replica that should lead a group, and how long this one leads before it hands over.
func (s *Shard) preferred(m *member) (model.ReplicaID, time.Duration) {
	if id, ok := s.fitSuccessor(m); ok {
		return id, 0
	}
	g := m.r.Group()
	replicas, after := g.Replicas, balanceAfter
	rule := func(c candidate) (int, bool) { return 0, !c.stopping && !c.lowDisk && !c.unfit }
	switch {
	case g.Kind != model.GroupPartition:
		replicas = replicas[:1]
		rule = func(c candidate) (int, bool) { return 0, !c.stopping && !c.unfit }
	case s.diskLow:
		after = roomAfter
		rule = func(c candidate) (int, bool) {
			p := s.peers.get(c.Node)
			return 0, !c.stopping && !c.lowDisk && p != nil && s.peers.reachable(p) && m.r.InSync(c.ID)
		}
	}
	if ranked := rankSuccessors(s.candidates(replicas), rule); len(ranked) > 0 {
		return ranked[0].ID, after
	}
	return m.r.Self(), after
}
