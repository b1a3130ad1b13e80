package consumergroup

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file lets classic members stay in a group of the consumer type, and converts groups in both directions.
//
// Such a member is a follower whose generation is its own epoch. Its join is a step of its reconciliation, with the
// owned partitions of its metadata as the report. Its sync reads its partitions, and its heartbeat tells it to join
// when there is a step to take.

// joinMixed applies a classic join to a group that has members of the consumer protocol.
func (g *consumerGroup) joinMixed(req *call.JoinGroup, l limits) *model.Error {
	old, err := g.sender(&req.GroupMemberRef)
	switch {
	case err != nil && !l.newMember:
		return err
	case err != nil:
		old = g.static(req.Instance)
	case !old.isClassic():
		return g.otherProtocol(old)
	case req.Revision != revisionOf(old):
		return outdated()
	}
	metadata := req.Protocols[0].Data
	topics := subscribedTopics(metadata)
	if req.ProtocolType != consumerProtocol || topics == nil || !g.accepts(old, req.Protocols) {
		return refuse(call.ReasonInconsistentProtocol,
			"the members of consumer group %q support none of the offered protocols", g.Name)
	}
	next := g.successor(old, req.Member)
	if old == nil {
		next.instance = req.Instance
	}
	next.clientID, next.host = req.ClientID, req.Host
	next.session, next.rebalance = req.SessionTimeout, req.RebalanceTimeout
	next.protocols = req.Protocols
	next.due = 0
	c := next.consumer
	c.subscription, c.assignor = topicSubscription{Topics: slices.Compact(topics)}, ""
	owned := identify(claimedPartitions(metadata), g.topics)
	c.reconcile(g.assignmentEpoch, memberHoldings{Given: true, Owned: owned}, g.holders(old))
	if c.isAway() { // it claims what its predecessor had to give up
		c.Epoch = g.assignmentEpoch
	}
	draft := g.draft()
	draft.replace(old, next)
	return g.adopt(draft, l)
}

// mustRejoin reports whether a classic member's next join would bring it closer to its target.
func (g *consumerGroup) mustRejoin(m *member) bool {
	c := m.consumer
	if !g.isReconciling(m) {
		return false
	}
	// As in Kafka, it waits until all that it lacks is free, because an eager member pauses for each join.
	return c.Epoch != g.assignmentEpoch || c.IsRevoking() || len(c.Held)+len(c.Available(g.holders(m))) == len(c.Target)
}

// mixedResponse returns the response to a classic join or sync in a group of the consumer type. Neither waits.
func (g *consumerGroup) mixedResponse(w *wait) (call.Response, *model.Error) {
	hasWaited := w.group != nil // for a rebalance that the conversion has ended
	if req, ok := w.req.(*call.SyncGroup); ok {
		m, err := g.current(&req.GroupMemberRef)
		switch {
		case err != nil:
			return nil, err
		case hasWaited:
			return nil, g.rebalancing()
		}
		return &call.GroupSynced{Assignment: encodeAssignment(g.byTopic(m.consumer.Assigned()))}, nil
	}
	m, err := g.sender(&w.req.(*call.JoinGroup).GroupMemberRef)
	switch {
	case err != nil:
		return nil, err
	case hasWaited:
		return &call.GroupJoined{Member: m.id, Pending: true}, nil
	}
	return &call.GroupJoined{Member: m.id, Generation: m.consumer.Epoch, Protocol: m.protocols[0].Name}, nil
}

// identify returns partitions by their topics' IDs, sorted. It leaves out those of other topics.
func identify(partitions []namedPartition, topics []namedTopic) (identified []call.PartitionID) {
	ids := map[string][]model.TopicID{} // a member can still hold partitions of a topic that was created again
	for _, t := range topics {
		ids[t.name] = append(ids[t.name], t.id)
	}
	for _, p := range partitions {
		for _, id := range ids[p.topic] {
			identified = append(identified, call.PartitionID{Topic: id, Partition: p.partition})
		}
	}
	slices.SortFunc(identified, call.PartitionID.Compare)
	return slices.Compact(identified)
}

// classicTopics returns the sorted topics in which the members of a classic group may be reading.
func (g *consumerGroup) classicTopics() []string {
	names := map[string]bool{}
	for _, m := range g.members {
		assigned, _ := assignedPartitions(m.assignment)
		for _, p := range append(assigned, claimedPartitions(m.protocols[0].Data)...) {
			names[p.topic] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// lookUpClassicTopics returns what convertToConsumers needs. A topic that does not exist has the ID 0.
func (g *consumerGroup) lookUpClassicTopics(catalog call.Catalog) (topics []namedTopic) {
	for _, name := range g.classicTopics() {
		found := namedTopic{name: name}
		if t, exists := catalog.Topic(name); exists {
			found.id = t.ID
		}
		topics = append(topics, found)
	}
	return topics
}

// convertToConsumers gives a draft of a classic group the consumer type. Its members keep what they may be reading.
func (g *consumerGroup) convertToConsumers(topics []namedTopic) *model.Error {
	isOpaque := func(m *member) bool {
		_, hasUserData := assignedPartitions(m.assignment)
		return g.ProtocolType != consumerProtocol || subscribedTopics(m.protocols[0].Data) == nil || hasUserData
	}
	if g.find(isOpaque) != nil {
		return model.Errorf(model.NotFound, "group %q has classic members that are not consumers, or whose assignor "+
			"sends data of its own; stop them first", g.Name)
	}
	hasName := func(name string, t namedTopic) bool { return name == t.name }
	if !slices.EqualFunc(g.classicTopics(), topics, hasName) {
		return outdated() // a join or sync has overtaken the entry
	}
	g.topics = slices.DeleteFunc(slices.Clone(topics), func(t namedTopic) bool { return t.id == 0 })
	slices.SortFunc(g.topics, compareNamedTopics)
	g.Type, g.ProtocolType = call.GroupConsumer, consumerProtocol
	g.Generation = max(1, g.Generation)
	g.assignmentEpoch, g.fingerprint = g.Generation, 0
	g.leader, g.initial = "", false
	g.round++
	for i, held := range g.classicHoldings() {
		m := *g.members[i]
		m.assignment, m.joined = nil, false
		m.consumer = &consumerState{revision: noRevision + g.round}
		m.consumer.Epoch, m.consumer.Held = g.Generation, held
		m.consumer.Target = m.consumer.Assigned()
		m.consumer.subscription.Topics = slices.Compact(subscribedTopics(m.protocols[0].Data))
		g.members[i] = &m
	}
	return nil
}

// classicHoldings returns the partitions that each member of a classic group may be reading: its assignment, and what
// it has claimed in its last join if that is nobody's. A partition that several members may have is revoked from all.
func (g *consumerGroup) classicHoldings() [][]holding {
	partitions := make([][]call.PartitionID, len(g.members))
	assignees, holders := map[call.PartitionID]int{}, map[call.PartitionID]int{}
	for i, m := range g.members {
		assigned, _ := assignedPartitions(m.assignment)
		partitions[i] = identify(assigned, g.topics)
		for _, p := range partitions[i] {
			assignees[p]++
		}
	}
	for i, m := range g.members {
		claimed := identify(claimedPartitions(m.protocols[0].Data), g.topics)
		unassigned := slices.DeleteFunc(claimed, func(p call.PartitionID) bool { return assignees[p] > 0 })
		partitions[i] = append(partitions[i], unassigned...)
		for _, p := range partitions[i] {
			holders[p]++
		}
	}
	holdings := make([][]holding, len(g.members))
	for i := range partitions {
		for _, p := range partitions[i] {
			holdings[i] = append(holdings[i], holding{PartitionID: p, Since: g.Generation, Revoking: holders[p] > 1})
		}
		slices.SortFunc(holdings[i], compareHoldings)
	}
	return holdings
}

// convertToClassic ends the consumer type of a group whose members are all classic, and lets their leader assign.
func (g *consumerGroup) convertToClassic() {
	for i, old := range g.members {
		m := *old
		m.assignment = g.encodeHeld(old.consumer) // the group can convert again before the rebalance ends
		m.consumer, m.due = nil, 0
		g.members[i] = &m
	}
	g.forgetConsumers()
	g.Protocol, g.leader = g.vote(), g.members[0].id
	g.enter(call.GroupPreparing)
}

func (g *consumerGroup) forgetConsumers() {
	g.Type = call.GroupClassic
	g.assignmentEpoch, g.fingerprint, g.topics = 0, 0, nil
	g.planner = planner{}
}
