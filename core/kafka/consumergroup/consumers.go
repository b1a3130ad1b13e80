package consumergroup

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file applies the heartbeats of a group of the consumer type:
//
//	          a member joins, leaves         the leader's entry          each member has
//	          or subscribes anew             with the targets            reached its target
//	Stable -------------------> Assigning ----------------> Reconciling ----------------> Stable
//
// The first step raises the group's epoch, which is its Generation, and the second sets the assignment's epoch to that.
// A change of the topics takes both steps at once. assignedMember has the third.

// maxPatterns bounds the distinct regular expressions of a group, for each of which the leader keeps its matches.
const maxPatterns = 32

// noRevision is the revision of a member that does not exist, or whose group is classic.
const noRevision = 1

func revisionOf(m *member) uint64 {
	if m == nil || m.consumer == nil {
		return noRevision
	}
	return m.consumer.revision
}

func outdated() *model.Error {
	return model.Reasoned(model.Unavailable, call.ReasonGroupChanged, 20*time.Millisecond,
		"the consumer group has changed while the request was on its way; try again")
}

// heartbeat applies a heartbeat. It reports whether that has changed the member's assigned partitions.
func (g *consumerGroup) heartbeat(req *call.ConsumerHeartbeat, topics []namedTopic, l limits) (bool, *model.Error) {
	if named, _ := g.consumerOf(req); req.Revision != revisionOf(named) {
		return false, outdated()
	}
	if req.Share {
		return false, g.shareHeartbeat(req, l)
	}
	draft := g.draft()
	if g.Type == call.GroupClassic && req.Generation == call.JoinEpoch {
		if err := draft.convertToConsumers(topics); err != nil {
			return false, err
		}
	}
	old, next, err := draft.afterHeartbeat(req)
	if err != nil {
		return false, err
	}
	isReassigned := old != nil && next != nil && !slices.Equal(old.consumer.Assigned(), next.consumer.Assigned())
	draft.replace(old, next)
	return isReassigned, g.adopt(draft, l)
}

// draft returns a copy of the group, whose members can be replaced without an effect on g.
func (g *consumerGroup) draft() *consumerGroup {
	draft := *g
	draft.members = slices.Clone(g.members)
	return &draft
}

// adopt makes a draft the group, if it keeps the limits.
func (g *consumerGroup) adopt(draft *consumerGroup, l limits) *model.Error {
	switch {
	case len(draft.members) > max(len(g.members), l.members):
		return refuse(call.ReasonGroupFull, "consumer group %q has its limit of %d members", g.Name, l.members)
	case draft.countPatterns() > maxPatterns:
		return refuse(call.ReasonGroupFull, "consumer group %q has its limit of %d regular expressions", g.Name, maxPatterns)
	case draft.memberSize()-g.memberSize() > l.room.bytes:
		return l.room.exceeded()
	}
	*g = *draft
	return nil
}

func (g *consumerGroup) countPatterns() int {
	patterns := map[string]bool{}
	for _, m := range g.members {
		if m.consumer != nil && m.consumer.subscription.Pattern != "" {
			patterns[m.consumer.subscription.Pattern] = true
		}
	}
	return len(patterns)
}

// consumerOf returns the member that a heartbeat continues or replaces. It returns none for the join of a new one.
func (g *consumerGroup) consumerOf(req *call.ConsumerHeartbeat) (*member, *model.Error) {
	if req.Generation != call.JoinEpoch {
		m, err := g.sender(&req.GroupMemberRef)
		if err == nil && m.isClassic() {
			return nil, g.otherProtocol(m)
		}
		return m, err
	}
	m, holder := g.member(req.Member), g.static(req.Instance)
	switch {
	case m != nil && (m.isClassic() || m.instance != req.Instance):
		return nil, model.Invalid("member", "has the ID of another member")
	case m != nil || holder == nil:
		return m, nil
	case !holder.isClassic() && !holder.consumer.isAway():
		// A classic member cannot say that its process has ended, so its successor need not wait for that.
		return nil, refuse(call.ReasonUnreleasedInstance, "member %q still has the instance ID %q", holder.id, req.Instance)
	}
	return holder, nil
}

func (g *consumerGroup) otherProtocol(m *member) *model.Error {
	return refuse(call.ReasonUnknownMember, "member %q of consumer group %q uses the other group protocol", m.id, g.Name)
}

// afterHeartbeat returns a heartbeat's member before and after it, without changing the group. Either can be nil.
func (g *consumerGroup) afterHeartbeat(req *call.ConsumerHeartbeat) (old, next *member, err *model.Error) {
	old, err = g.consumerOf(req)
	if err != nil || req.Generation == call.LeaveEpoch {
		return old, nil, err
	}
	next = g.successor(old, req.Member)
	c := next.consumer
	report := memberHoldings{Given: req.HasOwned || req.Share,
		Owned: slices.SortedFunc(slices.Values(req.Owned), call.PartitionID.Compare)}
	switch {
	case req.Generation == call.StaticLeaveEpoch:
		c.suspend()
		return old, next, nil
	case req.Generation == call.JoinEpoch:
		next.instance, next.protocols = req.Instance, nil
		c.subscription, c.assignor = topicSubscription{}, ""
	case !c.Accepts(req.Generation, report):
		return nil, nil, refuse(call.ReasonFencedEpoch, "member %q has epoch %d, not %d; it must give up its partitions "+
			"and join again", req.Member, c.Epoch, req.Generation)
	}
	next.update(req)
	c.reconcile(g.assignmentEpoch, report, g.holders(old))
	if old == nil || c.Epoch != old.consumer.Epoch {
		c.Previous = req.Generation
	}
	return old, next, nil
}

// successor returns a member with the given ID that has the place and the partitions of old, which may be nil.
func (g *consumerGroup) successor(old *member, id string) *member {
	next := &member{consumer: &consumerState{}}
	if old != nil {
		*next = *old
		next.consumer = new(*old.consumer)
	}
	if next.id != id {
		next.id = id
		next.consumer.admitted = g.round + 1
		next.expires, next.due, next.evicting = 0, 0, false // a proposed eviction names the old ID
	}
	return next
}

// update takes the fields that a heartbeat sets.
func (m *member) update(req *call.ConsumerHeartbeat) {
	c := m.consumer
	m.clientID, m.host = req.ClientID, req.Host
	m.session = req.SessionTimeout
	m.rebalance = cmp.Or(req.RebalanceTimeout, m.rebalance)
	c.rack = cmp.Or(req.Rack, c.rack)
	c.assignor = cmp.Or(req.Assignor, c.assignor)
	if req.HasTopics {
		c.subscription.Topics = slices.Compact(slices.Sorted(slices.Values(req.Topics)))
	}
	if req.HasPattern {
		c.subscription.Pattern, c.subscription.Viewer = req.Pattern, auth.Viewer{}
	}
	if c.subscription.Pattern != "" {
		c.subscription.Viewer = req.Viewer
	}
}

// holders returns the partitions of all members but one, which may be nil.
func (g *consumerGroup) holders(except *member) []*assignedMember {
	holders := make([]*assignedMember, 0, len(g.members))
	for _, m := range g.members {
		if m != except {
			holders = append(holders, &m.consumer.assignedMember)
		}
	}
	return holders
}

// replace adds a member if old is nil, removes one if next is, and otherwise exchanges them.
func (g *consumerGroup) replace(old, next *member) {
	at := slices.Index(g.members, old)
	switch {
	case old == nil:
		g.members = append(g.members, next)
	case next == nil:
		g.members = slices.Delete(g.members, at, at+1)
	default:
		g.members[at] = next
	}
	g.round++
	if next != nil {
		next.consumer.revision = noRevision + g.round
	}
	hasOnlyClassic := len(g.members) > 0 && g.find(func(m *member) bool { return !m.isClassic() }) == nil
	if hasOnlyClassic {
		// The epoch stays, so the members that have reached it can still commit before they join again.
		g.convertToClassic()
		return
	}
	assignor := g.preferredAssignor()
	keepsSubscriptions := old != nil && next != nil && old.consumer.subscription.Equal(next.consumer.subscription)
	if !keepsSubscriptions || assignor != g.Protocol {
		g.raiseEpoch()
	}
	g.Protocol = assignor
	g.updateState()
}

func (g *consumerGroup) raiseEpoch() { g.Generation = g.Generation%math.MaxInt32 + 1 }

// preferredAssignor returns the assignor that most members ask for, or none for a group without members.
func (g *consumerGroup) preferredAssignor() string {
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.consumer.assignor]++
	}
	switch {
	case g.Type == call.GroupShare:
		return shareAssignor
	case len(g.members) == 0:
		return ""
	case votes[assignmentRange] > votes[assignmentUniform]:
		return assignmentRange
	}
	return assignmentUniform
}

// updateState derives the state from the members.
func (g *consumerGroup) updateState() {
	switch {
	case len(g.members) == 0:
		g.State = call.GroupEmpty
		g.assignmentEpoch, g.topics = g.Generation, nil
	case g.Type == call.GroupShare:
		g.State, g.assignmentEpoch = call.GroupStable, g.Generation
	case g.assignmentEpoch != g.Generation:
		g.State = call.GroupAssigning
	case g.find(g.isReconciling) != nil:
		g.State = call.GroupReconciling
	default:
		g.State = call.GroupStable
	}
}

// summary returns the group as clients see it. After a conversion, the members' targets are only what they held, which
// may not be all partitions. The stored state then cannot be Assigning, because a released entry does the conversion.
func (g *consumerGroup) summary() call.GroupSummary {
	summary := g.GroupSummary
	hasNoPlan := g.Type == call.GroupConsumer && g.fingerprint == 0
	if hasNoPlan && g.State == call.GroupStable {
		summary.State = call.GroupAssigning
	}
	return summary
}

func (g *consumerGroup) isReconciling(m *member) bool {
	return !m.consumer.hasReached(g.assignmentEpoch)
}

// checkEpoch checks a commit to a group of the consumer type. A member's epoch can rise while its commit is on the
// way, so an earlier one is good for the partitions that the member has held since then.
func (g *consumerGroup) checkEpoch(req *call.CommitOffsets) *model.Error {
	m, err := g.sender(&req.GroupMemberRef)
	if err != nil {
		return err
	}
	c := m.consumer
	isNotHeldSince := func(o call.GroupOffset) bool {
		h, isHeld := c.Holding(call.PartitionID{Topic: o.TopicID, Partition: o.Partition})
		return !isHeld || req.Generation < h.Since
	}
	isCurrent := req.Generation == c.Epoch && !c.isAway()
	if isCurrent || req.Generation < c.Epoch && !slices.ContainsFunc(req.Offsets, isNotHeldSince) {
		return nil
	}
	reason := call.ReasonStaleEpoch
	if m.isClassic() {
		reason = call.ReasonIllegalGeneration
	}
	return refuse(reason, "member %q has epoch %d, not %d", m.id, c.Epoch, req.Generation)
}
