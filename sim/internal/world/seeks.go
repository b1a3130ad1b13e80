package world

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// LastSeek returns the generation of a partition's last seek, or that of a later fence. Unlike the clients, it also
// knows of the seeks whose responses were lost.
func (v *Invariants) LastSeek(ref string, p model.Partition) model.Generation {
	lastSeeks := v.subscriptions[ref].lastSeeks
	if int(p) >= len(lastSeeks) {
		return 0
	}
	return lastSeeks[p]
}

// seeksUntil returns lastSeeks for a later state. A seek of one partition does not interrupt the others.
func (a *appliedSubscription) seeksUntil(id model.SubscriptionID, later *subscription.View) []model.Generation {
	lastSeeks := make([]model.Generation, len(later.Partitions))
	copy(lastSeeks, a.lastSeeks)
	isRecreated := id != a.id
	if !isRecreated && !a.mayHaveSought(later) {
		return lastSeeks
	}
	for p, part := range later.Partitions {
		if isRecreated || p >= len(a.partitions) || part.Fence != a.partitions[p].Fence {
			lastSeeks[p] = part.Fence
		}
	}
	return lastSeeks
}

// mayHaveSought reports whether a seek may lie between this state and a later one. A seek raises a fence. So does a
// change of the owner, but one generation cannot have both.
func (a *appliedSubscription) mayHaveSought(later *subscription.View) bool {
	hasNewFence, hasNewOwner := false, false
	for p := range min(len(a.partitions), len(later.Partitions)) {
		hasNewFence = hasNewFence || later.Partitions[p].Fence != a.partitions[p].Fence
		hasNewOwner = hasNewOwner || later.Partitions[p].Owner != a.partitions[p].Owner
	}
	isOnlyAssignment := hasNewOwner && later.Generation == a.generation+1
	return hasNewFence && !isOnlyAssignment
}
