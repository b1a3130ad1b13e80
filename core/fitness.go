package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// A node is unfit while its cluster has an object store that the node cannot use. As a leader it
// could neither read evicted messages nor write backups. It still votes, replicates and serves
// clients, so that a cluster can get a store by a rolling restart, and it leads the groups that no
// fit node can. Hellos carry the state; nothing of it is replicated.
//
// Readiness depends on less: a node that starts with no store, or with another one, does not become ready, so that a
// rollout of that mistake stops at its first node. A failed request proves neither, and a ready node stays ready.

// unfitAfter is how long a store that has worked may fail. All nodes notice an outage of the store
// within that time, so an outage moves no leadership.
const unfitAfter = 30 * time.Second

// fitness is this node's own state.
type fitness struct {
	noStore  bool       // advertised in hellos
	unfit    bool       // noStore, and the cluster has a store
	graceTo  model.Mono // unfitAfter after the store last worked; 0: it never did
	wasReady bool       // the node has caught up, and did not await the store then
}

// tick follows the store's health checks and the catalog.
func (f *fitness) tick(s *Shard) {
	if !f.wasReady && s.CaughtUp() {
		f.wasReady = !s.awaitsStore()
	}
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
	f.unfit, s.handshake.helloAt = unfit, s.now.Mono
}

// StoreFails reports whether the cluster has an object store that this node cannot read or write. Unlike Load.Unfit,
// it has no grace period.
func (s *Shard) StoreFails() bool {
	service := s.tiering.service
	if service == nil || s.Catalog() == nil {
		return s.fitness.unfit
	}
	fails := service.Problem() != nil || service.WriteProblem() != nil
	return fails && tier.SettingsOf(s.Catalog()).Enabled()
}

// awaitsStore reports whether the node must not become ready, because it lacks the store that the cluster has used.
func (s *Shard) awaitsStore() bool {
	if s.fitness.wasReady || !tier.SettingsOf(s.Catalog()).Marked {
		return false
	}
	service := s.tiering.service
	if service == nil || service.IsOtherStore() {
		// No rollout is left to stop if all nodes lack it: the cluster has given it up, or it was unmounted or emptied.
		return !s.peersLackStore()
	}
	isUnchecked := !service.Ready() && service.Problem() == nil
	return isUnchecked
}

// peersLackStore reports whether no other node can use the store. Nodes that are all down do not show that.
func (s *Shard) peersLackStore() bool {
	hasWitness := len(s.Catalog().Nodes()) == 1
	for _, n := range s.Catalog().Nodes() {
		if !s.peers.isUp(s.peers.get(n.ID)) {
			continue
		}
		if !s.unfit(n.ID) {
			return false
		}
		hasWitness = true
	}
	return hasWitness
}

// refuseUnfit is the response to an operator who names a node that is avoided.
func refuseUnfit(n model.NodeID) *model.Error {
	return model.Errorf(model.FailedPrecondition,
		"node %s cannot use the cluster's object store; check its --object-store and its log", n)
}
