package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// recountIDsEvery bounds how often a publish makes a node visit all its replicas.
const recountIDsEvery = 100 * time.Millisecond

// idBudget counts the message IDs of a node's replicas against Limits.NodeIDs.
type idBudget struct {
	used      int // at the last count, and reserved since
	recountAt model.Mono
}

// usedIDs returns how much of Limits.NodeIDs the node's replicas take.
func usedIDs(members []*member) (used int) {
	for _, m := range members {
		if p, ok := m.partition(); ok {
			_, weight := partition.RememberedIDs(p)
			used += weight
		}
	}
	return used
}

// ReserveIDs implements group.Host.
func (m *member) ReserveIDs(count int) *model.Error {
	s := m.s
	if s.now.Mono >= s.ids.recountAt {
		s.ids = idBudget{used: usedIDs(s.members), recountAt: s.now.Mono.Add(recountIDsEvery)}
	}
	// An empty node takes any batch, which could otherwise never be stored.
	if limit := s.cfg.Limits.NodeIDs; s.ids.used > 0 && s.ids.used+count > limit {
		return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, time.Second,
			"node %s has reached its limit of %d message IDs; shorten the id_window of its topics, or give it more memory",
			s.cfg.Self, limit)
	}
	s.ids.used += count
	return nil
}
