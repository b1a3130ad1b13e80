package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// A node is unfit while its cluster has an object store that the node cannot use. As a leader it
// could neither read evicted messages nor write backups. It still votes, replicates and serves
// clients, so that a cluster can get a store by a rolling restart, and it leads the groups that no
// fit node can. Hellos carry the state; nothing of it is replicated.

// unfitAfter is how long a store that has worked may fail. All nodes notice an outage of the store
// within that time, so an outage moves no leadership.
const unfitAfter = 30 * time.Second

// fitness is this node's own state.
type fitness struct {
	noStore bool       // advertised in hellos
	unfit   bool       // noStore, and the cluster has a store
	graceTo model.Mono // unfitAfter after the store last worked; 0: it never did
}

// tick follows the store's health checks and the catalog.
func (f *fitness) tick(s *Shard) {
	problem := tier.ErrNotConfigured
	if service := s.tiering.service; service != nil {
		if problem = service.Problem(); service.Ready() {
			f.graceTo = s.now.Mono.Add(unfitAfter)
		}
	}
	f.noStore = problem != nil && (f.graceTo == 0 || s.now.Mono >= f.graceTo)
	unfit := f.noStore && tier.SettingsOf(s.Catalog()).Enabled()
	switch {
	case unfit == f.unfit:
		return
	case unfit:
		s.logError("this node cannot use the cluster's object store, so it avoids leadership and gets no new replicas: %v",
			problem)
	default:
		s.info("this node can use the cluster's object store, and takes leadership and replicas again")
	}
	f.unfit, s.helloAt = unfit, s.now.Mono
}

// unfit reports whether a node is unfit, as far as this node knows.
func (s *Shard) unfit(n model.NodeID) bool {
	if n == s.cfg.Self {
		return s.fitness.unfit
	}
	p := s.peers.get(n)
	return p != nil && p.versions.NoStore && tier.SettingsOf(s.Catalog()).Enabled()
}

// avoids reports whether to keep leadership and replicas away from a node. If this node is unfit
// too, the store may be down for all, and repairs must go on.
func (s *Shard) avoids(n model.NodeID) bool { return !s.fitness.unfit && s.unfit(n) }

// fitSuccessor returns the replica that should take over from an unfit leader.
func (s *Shard) fitSuccessor(m *member) (model.ReplicaID, bool) {
	if !s.fitness.unfit {
		return 0, false
	}
	replicas := m.r.Group().Replicas
	i := slices.IndexFunc(replicas, func(r model.Replica) bool {
		// A node that is low on disk space would hand the group back.
		return !r.Learner && s.peers.heir(&r) && m.r.InSync(r.ID) && !s.unfit(r.Node) && !s.lowDisk(r.Node)
	})
	if i < 0 {
		return 0, false
	}
	return replicas[i].ID, true
}

// refuseUnfit is the response to an operator who names a node that is avoided.
func refuseUnfit(n model.NodeID) *model.Error {
	return model.Errorf(model.FailedPrecondition,
		"node %s cannot use the cluster's object store; check its --object-store and its log", n)
}
