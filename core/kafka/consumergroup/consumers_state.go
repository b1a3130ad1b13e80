package consumergroup

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// consumerState is the state that each member has in a group of the consumer type, whichever protocol it speaks.
type consumerState struct {
	assignedMember
	subscription   topicSubscription
	assignor, rack string
	admitted       uint64 // the round in which its ID entered, so that an eviction spares a later member with that ID
	revision       uint64 // see call.ConsumerAssignment.Confirm
}

// namedTopic lets Apply, which has no catalog, translate for classic members.
type namedTopic struct {
	id   model.TopicID
	name string
}

// Approximate sizes in memory, without strings.
const (
	consumerBytes  = 176
	topicBytes     = 24
	partitionBytes = 40 // in a target, and as a holding
)

func (m *member) isClassic() bool { return len(m.protocols) > 0 }

// isAway reports whether a static member waits for its next process.
func (c *consumerState) isAway() bool { return c.Epoch == call.StaticLeaveEpoch }

// size does not grow when the member reconciles, so that never needs room.
func (c *consumerState) size() int {
	if c == nil {
		return 0
	}
	s := c.subscription
	n := consumerBytes + len(c.rack) + len(s.Pattern) + len(s.Viewer.Principal) + len(s.Viewer.Groups)
	n += partitionBytes * max(len(c.Target), len(c.Held))
	for _, name := range s.Topics {
		n += topicBytes + len(name)
	}
	return n
}

// isSame reports whether two versions of a member of a group of the consumer type have the same replicated state.
func (m *member) isSame(other *member) bool {
	a, b := m.consumer, other.consumer
	return m.id == other.id && m.clientID == other.clientID && m.host == other.host &&
		m.session == other.session && m.rebalance == other.rebalance &&
		a.assignor == b.assignor && a.rack == b.rack && a.subscription.Equal(b.subscription) &&
		a.Epoch == b.Epoch && slices.Equal(a.Held, b.Held)
}

func compareNamedTopics(a, b namedTopic) int { return cmp.Compare(a.id, b.id) }

func (g *consumerGroup) topicName(id model.TopicID) (name string, known bool) {
	i, known := slices.BinarySearchFunc(g.topics, namedTopic{id: id}, compareNamedTopics)
	if !known {
		return "", false
	}
	return g.topics[i].name, true
}

// byTopic groups sorted partitions.
func (g *consumerGroup) byTopic(partitions []call.PartitionID) (topics []call.TopicPartitions) {
	for i, p := range partitions {
		if i == 0 || partitions[i-1].Topic != p.Topic {
			name, _ := g.topicName(p.Topic)
			topics = append(topics, call.TopicPartitions{ID: p.Topic, Name: name})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return topics
}

// encodeHeld returns all that a member may be reading, as a classic assignment.
func (g *consumerGroup) encodeHeld(c *consumerState) []byte {
	return encodeAssignment(g.byTopic(c.Partitions()))
}

func (g *consumerGroup) describeConsumers() (out []call.ConsumerDetails) {
	for _, m := range g.members {
		c := m.consumer
		details := call.ConsumerDetails{Type: g.Type, Epoch: c.Epoch, Rack: c.rack,
			Pattern: c.subscription.Pattern, Topics: c.subscription.Topics,
			Assigned: g.byTopic(c.Partitions()), Target: g.byTopic(c.Target)}
		if m.isClassic() {
			details.Type = call.GroupClassic
		}
		out = append(out, details)
	}
	return out
}

func (s *state) hasConsumers() bool {
	return slices.ContainsFunc(s.groups, func(g *consumerGroup) bool { return g.Type != call.GroupClassic })
}

func (g *consumerGroup) codeConsumers(c *wire.Codec) {
	wire.Uint(c, &g.Type)
	if g.Type == call.GroupClassic {
		return
	}
	wire.Int(c, &g.assignmentEpoch)
	wire.Uint(c, &g.fingerprint)
	codeNamedTopics(c, &g.topics)
	for _, m := range g.members {
		if c.Decoding {
			m.consumer = &consumerState{}
		}
		m.consumer.Code(c)
		m.consumer.subscription.Code(c)
		wire.String(c, &m.consumer.assignor)
		wire.String(c, &m.consumer.rack)
		wire.Uint(c, &m.consumer.admitted)
		wire.Uint(c, &m.consumer.revision)
	}
}

func codeNamedTopics(c *wire.Codec, topics *[]namedTopic) {
	wire.Slice(c, topics, func(c *wire.Codec, t *namedTopic) {
		wire.Uint(c, &t.id)
		wire.String(c, &t.name)
	})
}

// consumersProblem returns the invariant that a group of the consumer type breaks, or "".
func (g *consumerGroup) consumersProblem() string {
	derived := *g
	derived.updateState()
	if g.Type > call.GroupShare || g.State != derived.State {
		return "its state does not match its members"
	}
	classic := g.find((*member).isClassic)
	if classic != nil && !g.accepts(nil, classic.protocols) {
		return "its members share no protocol"
	}
	isAssigned := map[call.PartitionID]bool{}
	for _, m := range g.members {
		c := m.consumer
		if !slices.IsSortedFunc(c.Held, compareHoldings) ||
			!slices.IsSortedFunc(c.Target, call.PartitionID.Compare) {
			return "a member's partitions are out of order"
		}
		for _, p := range c.Assigned() {
			if _, known := g.topicName(p.Topic); isAssigned[p] || !known {
				return "a partition is assigned twice, or has no topic"
			}
			isAssigned[p] = true
		}
	}
	return ""
}
