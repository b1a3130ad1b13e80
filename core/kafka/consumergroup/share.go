package consumergroup

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A share group has only a list of members here; its progress is in its subscriptions. Every member reads all
// partitions of its topics, so the group needs no rebalance, and no message waits for the eviction of a dead member.
// Its state is Empty or Stable.

const (
	shareProtocol = "share"
	// shareAssignor names the only way in which a share group assigns partitions.
	shareAssignor = "all"
)

// EmptyShareGroup returns the summary of a share group that has only its subscriptions, as after a restore.
func EmptyShareGroup(name string) call.GroupSummary {
	return call.GroupSummary{Name: name, Type: call.GroupShare, ProtocolType: shareProtocol, Protocol: shareAssignor}
}

// NotAConsumerGroup is the error for a consumer group's request that names a share group.
func NotAConsumerGroup(name string) *model.Error {
	return model.Errorf(model.NotFound, "group %q is a share group, not a consumer group", name)
}

// checkType refuses a request for a share group if the name belongs to a consumer group, and the other way around.
func (g *consumerGroup) checkType(wantsShare bool) *model.Error {
	isUnused := g.round == 0 && len(g.offsets) == 0
	switch isShare := g.Type == call.GroupShare; {
	case isShare == wantsShare || isUnused:
		return nil
	case isShare:
		return NotAConsumerGroup(g.Name)
	}
	return model.Errorf(model.NotFound, "group %q is a consumer group, not a share group", g.Name)
}

// checkRequestType is checkType for the requests that change a group.
func (g *consumerGroup) checkRequestType(req call.Request) *model.Error {
	switch req := req.(type) {
	case *call.ConsumerHeartbeat:
		return g.checkType(req.Share)
	case *call.JoinGroup, *call.LeaveGroup, *call.CommitOffsets:
		return g.checkType(false)
	}
	return nil
}

// shareHeartbeat applies the heartbeat of a share group's member.
func (g *consumerGroup) shareHeartbeat(req *call.ConsumerHeartbeat, l limits) *model.Error {
	draft := g.draft()
	if g.Type != call.GroupShare {
		draft.GroupSummary = EmptyShareGroup(g.Name)
		draft.raiseEpoch() // Kafka's groups start at 1
	}
	old, next, err := draft.afterHeartbeat(req)
	if err != nil {
		return err
	}
	draft.replace(old, next)
	if next != nil && next.consumer.Epoch != draft.Generation { // it has raised the epoch itself
		next.consumer.Epoch, next.consumer.Previous = draft.Generation, req.Generation
	}
	return g.adopt(draft, l)
}

// checkCatalog refuses a heartbeat while the leader's catalog could lack one of the member's topics.
func checkCatalog(catalog call.Catalog, mapVersion uint64) *model.Error {
	if catalog.Version() >= mapVersion {
		return nil
	}
	return model.Reasoned(model.Unavailable, model.ReasonStaleMap, 20*time.Millisecond,
		"the coordinator has metadata version %d, but the request used version %d", catalog.Version(), mapVersion)
}

// ShareAssignment returns the partitions of a share group's member, by topic ID.
func ShareAssignment(catalog call.Catalog, topics []string) (assigned []call.TopicPartitions) {
	for _, name := range topics {
		t, exists := catalog.Topic(name)
		if !exists || t.Detached || t.IsHidden() {
			continue
		}
		all := call.TopicPartitions{ID: t.ID, Name: name, Partitions: make([]model.Partition, len(t.Partitions))}
		for p := range all.Partitions {
			all.Partitions[p] = model.Partition(p)
		}
		assigned = append(assigned, all)
	}
	slices.SortFunc(assigned, func(a, b call.TopicPartitions) int {
		return compareNamedTopics(namedTopic{id: a.ID}, namedTopic{id: b.ID})
	})
	return assigned
}

// shareResponse always has the partitions, so the group need not remember which ones a member has heard of.
// mapVersion is that of the state.
func shareResponse(catalog call.Catalog, c *consumerState, mapVersion uint64) (call.Response, *model.Error) {
	assigned := ShareAssignment(catalog, c.subscription.Topics)
	// A node that has just started can lead before it knows a topic that an earlier leader has assigned.
	if err := checkCatalog(catalog, mapVersion); err != nil && len(assigned) < len(c.subscription.Topics) {
		return nil, err
	}
	resp := &call.ConsumerAssignment{Epoch: c.Epoch, HasPartitions: true}
	for _, t := range assigned {
		for _, p := range t.Partitions {
			resp.Partitions = append(resp.Partitions, call.PartitionID{Topic: t.ID, Partition: p})
		}
	}
	return resp, nil
}
