package call

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The calls in this file serve Kafka's consumer protocol (KIP-848), in which the coordinator assigns the partitions.

const consumerProtocol = "using group.protocol=consumer"

// Reasons of the FAILED_PRECONDITION errors of the consumer protocol.
const (
	ReasonFencedEpoch        model.Reason = "FENCED_MEMBER_EPOCH"
	ReasonStaleEpoch         model.Reason = "STALE_MEMBER_EPOCH"
	ReasonUnreleasedInstance model.Reason = "UNRELEASED_INSTANCE"
)

// ReasonGroupChanged is the reason of an UNAVAILABLE error for a request that another change has overtaken.
const ReasonGroupChanged model.Reason = "GROUP_CHANGED"

// The member epochs with a meaning of their own.
const (
	JoinEpoch        = 0
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2 // the member keeps its partitions for its next process
)

// GroupType is the protocol of a consumer group. The numbers are stored.
type GroupType uint8

// A group has the consumer type from the first join of such a member until only classic ones remain or join.
const (
	GroupClassic GroupType = iota
	GroupConsumer
	GroupShare
)

// String returns Kafka's name of the type.
func (t GroupType) String() string {
	return [...]string{"classic", "consumer", "share"}[min(t, GroupShare)]
}

// PartitionID names a partition by its topic's ID.
type PartitionID struct {
	Topic     model.TopicID
	Partition model.Partition
}

// Compare orders partitions by topic ID and number.
func (p PartitionID) Compare(other PartitionID) int {
	return cmp.Or(cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.Partition, other.Partition))
}

// CodePartitionID codes a PartitionID.
func CodePartitionID(c *wire.Codec, p *PartitionID) {
	wire.Uint(c, &p.Topic)
	wire.Uint(c, &p.Partition)
}

// ConsumerHeartbeat joins or leaves a group, renews a session, changes a subscription, and confirms revocations.
// Generation is the member's epoch. A field that is empty, or whose flag is not set, keeps its value.
// The response is a *ConsumerAssignment.
type ConsumerHeartbeat struct {
	GroupMemberRef
	ClientID, Host, Rack             string
	SessionTimeout, RebalanceTimeout time.Duration
	Assignor                         string

	HasTopics, HasPattern, HasOwned bool
	Topics                          []string
	Pattern                         string // a regular expression for further topics
	Owned                           []PartitionID

	// Share makes it the heartbeat of a share group, whose members have only topics and own no partitions.
	Share bool

	// The gateway sets these.
	Viewer     auth.Viewer // limits what Pattern matches
	MapVersion uint64      // of a fresh catalog, in a join
	Revision   uint64      // see ConsumerAssignment.Confirm
	GroupCharge
}

// Leaves reports whether the sender leaves its group.
func (m *ConsumerHeartbeat) Leaves() bool { return m.Generation < JoinEpoch }

// Code implements wire.Coder.
func (m *ConsumerHeartbeat) Code(c *wire.Codec) {
	m.GroupMemberRef.Code(c)
	wire.String(c, &m.ClientID)
	wire.String(c, &m.Host)
	wire.String(c, &m.Rack)
	c.Duration(&m.SessionTimeout)
	c.Duration(&m.RebalanceTimeout)
	wire.String(c, &m.Assignor)
	c.Bool(&m.HasTopics)
	c.Bool(&m.HasPattern)
	c.Bool(&m.HasOwned)
	wire.Slice(c, &m.Topics, wire.String[string])
	wire.String(c, &m.Pattern)
	wire.Slice(c, &m.Owned, CodePartitionID)
	m.Viewer.Code(c)
	wire.Uint(c, &m.MapVersion)
	wire.Uint(c, &m.Revision)
	wire.String(c, &m.Principal)
	c.Bool(&m.Share)
}

// ConsumerAssignment is the response to ConsumerHeartbeat.
type ConsumerAssignment struct {
	// Confirm is set, and nothing else, if the request would change the group. The gateway then repeats it with this
	// Revision, which is valid until the member changes. A request that was delayed between the nodes thus has no effect,
	// such as releasing a partition that its sender got in the meantime.
	Confirm uint64

	Epoch         int32
	HasPartitions bool          // otherwise the assignment is unchanged
	Partitions    []PartitionID // sorted
	ExpectsChange bool          // the member should send its next heartbeat early
}

// Code implements wire.Coder.
func (m *ConsumerAssignment) Code(c *wire.Codec) {
	wire.Uint(c, &m.Confirm)
	wire.Int(c, &m.Epoch)
	c.Bool(&m.HasPartitions)
	wire.Slice(c, &m.Partitions, CodePartitionID)
	c.Bool(&m.ExpectsChange)
}

// ConsumerDetails is what a group of the consumer type knows of a member, beyond GroupMember.
type ConsumerDetails struct {
	Type             GroupType // the protocol that the member speaks
	Epoch            int32
	Rack, Pattern    string
	Topics           []string
	Assigned, Target []TopicPartitions // by topic ID; as in Kafka, Assigned includes what is being revoked
}

// TopicPartitions lists partitions of one topic.
type TopicPartitions struct {
	ID         model.TopicID
	Name       string
	Partitions []model.Partition
}

func codeTopicPartitions(c *wire.Codec, t *TopicPartitions) {
	wire.Uint(c, &t.ID)
	wire.String(c, &t.Name)
	wire.Slice(c, &t.Partitions, wire.Uint[model.Partition])
}

func codeConsumerDetails(c *wire.Codec, list *[]ConsumerDetails) {
	wire.Slice(c, list, func(c *wire.Codec, d *ConsumerDetails) {
		wire.Uint(c, &d.Type)
		wire.Int(c, &d.Epoch)
		wire.String(c, &d.Rack)
		wire.String(c, &d.Pattern)
		wire.Slice(c, &d.Topics, wire.String[string])
		wire.Slice(c, &d.Assigned, codeTopicPartitions)
		wire.Slice(c, &d.Target, codeTopicPartitions)
	})
}

func joinFields() tagged.Fields[any] {
	revision := from(func(j *JoinGroup) *uint64 { return &j.Revision })
	return groupPrincipal(tagged.Value(2, consumerProtocol, compat.V6, revision, wire.Uint[uint64]))
}

func joinedFields() tagged.Fields[any] {
	confirm := from(func(j *GroupJoined) *uint64 { return &j.Confirm })
	return tagged.Of(tagged.Value(1, consumerProtocol, compat.V6, confirm, wire.Uint[uint64]))
}

func groupListFields() tagged.Fields[any] {
	groups := from(func(l *GroupList) []GroupSummary { return l.Groups })
	groupType := func(g *GroupSummary) *GroupType { return &g.Type }
	return tagged.Of(tagged.Each(1, consumerProtocol, compat.V6, groups, groupType, wire.Uint[GroupType]))
}

// Kind implements Request.
func (m *ConsumerHeartbeat) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *ConsumerAssignment) Kind() Kind { return kindOf(m) }

func (m *ConsumerHeartbeat) client() *row { return rowOf(m) }
