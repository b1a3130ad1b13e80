package workload

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	groupHasOneOwner = "no partition of a group has two owners"
	groupAssignsAll  = "a stable group has an owner for each partition"
)

// consumerIDPrefix marks the members that speak the consumer protocol.
const consumerIDPrefix = "consumer-"

func speaksConsumerProtocol(member string) bool { return strings.HasPrefix(member, consumerIDPrefix) }

// ownerChecker compares what the processes own in a group of the consumer type. It asks the coordinator only who is a
// member: a process that was removed reads on until it learns that, and the removals have checks of their own.
type ownerChecker struct {
	group  *groupLoad
	latest *call.GroupDescription // of the replica that has applied most

	firstPartitions int // the options follow the topic as it grows
}

func memberIndex(d *call.GroupDescription, id string) int {
	return slices.IndexFunc(d.Members, func(m call.GroupMember) bool { return m.ID == id })
}

func partitionsOf(d *call.GroupDescription, id string) (partitions []model.Partition) {
	consumergroup.EachAssigned(d, func(member, _ string, p model.Partition) {
		if member == id {
			partitions = append(partitions, p)
		}
	})
	return partitions
}

// observe follows the coordinator's state.
func (k *ownerChecker) observe(now *call.GroupDescription) {
	if now.Type != k.latest.Type && len(now.Members) > 1 {
		k.group.run.probe("group converted to the " + now.Type.String() + " protocol")
	}
	k.latest = now
	if now.Type == call.GroupConsumer && now.State == call.GroupStable {
		k.checkAllAssigned(now)
	}
	if now.Type != call.GroupClassic || now.State < call.GroupCompleting {
		return
	}
	// A classic rebalance goes on without a static member that is late, and an eager leader ignores what members own.
	// The coordinator cannot know such a process's partitions when the group converts.
	for _, m := range k.group.started {
		isLate := m.ref.Instance != "" && m.ref.Generation < now.Generation
		isIgnored := now.State == call.GroupStable && now.Protocol == eager && m.protocol == cooperative
		m.overtaken = m.overtaken || isLate || isIgnored
	}
}

// checkAllAssigned counts the topic's first partitions, because the coordinator's catalog can lag behind later ones.
// If that lacks the whole topic, nothing is assigned.
func (k *ownerChecker) checkAllAssigned(d *call.GroupDescription) {
	w, assigned := k.group.run.World, 0
	consumergroup.EachAssigned(d, func(string, string, model.Partition) { assigned++ })
	if assigned > 0 && assigned < k.firstPartitions {
		w.Violate(groupAssignsAll, "epoch %d assigns %d of %d partitions", d.Generation, assigned, k.firstPartitions)
	}
}

// checkGrant checks the partitions that the coordinator has just given to a process.
func (k *ownerChecker) checkGrant(to *groupMember, granted []model.Partition) {
	isMember := func(m *groupMember) bool { return !m.dead && memberIndex(k.latest, m.ref.Member) >= 0 }
	if !isMember(to) || k.latest.Type != call.GroupConsumer {
		return
	}
	for _, other := range k.group.started {
		for _, p := range other.owned {
			isNew := slices.Contains(granted, p) && !slices.Contains(to.owned, p)
			if isNew && other != to && isMember(other) && !other.overtaken {
				k.group.run.World.Violate(groupHasOneOwner, "%s gets partition %d, which %s still owns", to.ref.Member, p,
					other.ref.Member)
			}
		}
	}
}

// checkCommit checks an offset that was applied between two states. An earlier epoch is good only for a partition
// that the member holds.
func (k *ownerChecker) checkCommit(commit *offsetOp, before, now *call.GroupDescription) {
	at, id := memberIndex(before, commit.sender.Member), commit.sender.Member
	if at < 0 || memberIndex(now, id) < 0 || now.Type != call.GroupConsumer {
		return
	}
	epoch := before.Consumers[at].Epoch
	holds := slices.Contains(slices.Concat(partitionsOf(before, id), partitionsOf(now, id)), commit.Partition)
	if commit.sender.Generation < epoch && !holds {
		k.group.run.World.Violate(groupFencesCommit, "%s has epoch %d, and committed partition %d of another member in %d",
			id, epoch, commit.Partition, commit.sender.Generation)
	}
}

// unsettledOwners says how the processes differ from a stable group of the consumer type.
func (g *groupLoad) unsettledOwners(found *call.GroupDescription) string {
	partitions := int(g.run.partitions(g.topic))
	for _, m := range g.members {
		assigned := partitionsOf(found, m.ref.Member)
		if !slices.Equal(assigned, m.owned) {
			return fmt.Sprintf("%s owns %v, not %v", m.name, m.owned, assigned)
		}
		if fair := partitions / len(g.members); len(assigned) < fair || len(assigned) > fair+1 {
			return fmt.Sprintf("%s has %d of %d partitions", m.name, len(assigned), partitions)
		}
	}
	return ""
}
