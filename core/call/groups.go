package call

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The calls in this file serve Kafka's classic consumer groups. Each request is both a client call
// and the request that the gateway sends to the group's coordinator.

// Reasons of the FAILED_PRECONDITION errors of consumer groups.
const (
	ReasonUnknownMember        model.Reason = "UNKNOWN_MEMBER"
	ReasonIllegalGeneration    model.Reason = "ILLEGAL_GENERATION"
	ReasonRebalancing          model.Reason = "REBALANCING"
	ReasonFencedInstance       model.Reason = "FENCED_INSTANCE"
	ReasonInconsistentProtocol model.Reason = "INCONSISTENT_PROTOCOL"
	ReasonGroupInUse           model.Reason = "GROUP_IN_USE"
	ReasonGroupFull            model.Reason = "GROUP_FULL"
)

// MaxGroupWait is the longest that a coordinator holds a JoinGroup or SyncGroup.
const MaxGroupWait = 2 * time.Second

// GroupCall is a request about one consumer group.
type GroupCall interface {
	Client
	Request
	GroupName() string
}

// GroupCoordinator returns which of a cluster's coordinators holds a consumer group.
func GroupCoordinator(name string, coordinators uint32) model.GroupID {
	return model.FirstCoordinatorGroup + model.GroupID(xxhash.Sum64String(name)%uint64(coordinators))
}

// CountCoordinators returns the number of a cluster's coordinators, which never changes.
func CountCoordinators(c model.Catalog) (n uint32) {
	for n = 1; ; n++ {
		if g, ok := c.Group(model.FirstCoordinatorGroup + model.GroupID(n)); !ok || g.Kind != model.GroupCoordinator {
			return n
		}
	}
}

// GroupRef names a consumer group.
type GroupRef struct{ Group string }

// GroupName implements GroupCall.
func (r *GroupRef) GroupName() string { return r.Group }

// GroupMemberRef identifies the sender of a request.
type GroupMemberRef struct {
	GroupRef
	Member     string
	Instance   string // of a static member
	Generation int32  // unused by JoinGroup and LeaveGroup
}

// Code implements wire.Coder.
func (m *GroupMemberRef) Code(c *wire.Codec) {
	wire.String(c, &m.Group)
	wire.String(c, &m.Member)
	wire.String(c, &m.Instance)
	wire.Int(c, &m.Generation)
}

// Sender returns m, for the requests that embed it.
func (m *GroupMemberRef) Sender() *GroupMemberRef { return m }

// GroupCharge is part of the requests that can make a group larger.
type GroupCharge struct {
	// Principal is charged for the growth. The gateway sets it.
	Principal string
}

// Charge returns g, for the requests that embed it.
func (g *GroupCharge) Charge() *GroupCharge { return g }

// groupPrincipal declares the field of a request that embeds a GroupCharge.
func groupPrincipal(others ...tagged.Field[any]) tagged.Fields[any] {
	field := func(c any) *string { return &c.(interface{ Charge() *GroupCharge }).Charge().Principal }
	principal := tagged.Value(1, "charging a consumer group to a principal", compat.V4, field, wire.String[string])
	return tagged.Of(append(others, principal)...)
}

// NamedBytes is a protocol with its metadata, or a member's ID with its assignment.
type NamedBytes struct {
	Name string
	Data []byte
}

// CodeNamedBytes codes a NamedBytes.
func CodeNamedBytes(c *wire.Codec, v *NamedBytes) {
	wire.String(c, &v.Name)
	c.Bytes(&v.Data)
}

// JoinGroup adds a member to a group's next generation. Without a Member, it only allocates an ID.
// The response is a *GroupJoined.
type JoinGroup struct {
	GroupMemberRef
	ClientID, Host                   string
	SessionTimeout, RebalanceTimeout time.Duration
	ProtocolType                     string
	Protocols                        []NamedBytes // in order of preference
	Revision                         uint64       // set by the gateway; see GroupJoined.Confirm
	GroupCharge
}

// Code implements wire.Coder.
func (m *JoinGroup) Code(c *wire.Codec) {
	m.GroupMemberRef.Code(c)
	wire.String(c, &m.ClientID)
	wire.String(c, &m.Host)
	c.Duration(&m.SessionTimeout)
	c.Duration(&m.RebalanceTimeout)
	wire.String(c, &m.ProtocolType)
	wire.Slice(c, &m.Protocols, CodeNamedBytes)
}

// GroupJoined is the response to JoinGroup.
type GroupJoined struct {
	Member string
	// Pending tells the caller to repeat the request with Member. The other fields are empty.
	Pending          bool
	Generation       int32
	Protocol, Leader string
	Members          []GroupMember // only for the leader
	SkipAssignment   bool          // the leader is a restarted static member, and the assignments stay
	Confirm          uint64        // like ConsumerAssignment.Confirm, in a group of the consumer type
}

// Code implements wire.Coder.
func (m *GroupJoined) Code(c *wire.Codec) {
	wire.String(c, &m.Member)
	c.Bool(&m.Pending)
	wire.Int(c, &m.Generation)
	wire.String(c, &m.Protocol)
	wire.String(c, &m.Leader)
	wire.Slice(c, &m.Members, codeGroupMember)
	c.Bool(&m.SkipAssignment)
}

// SyncGroup asks for the sender's assignment. The leader's request carries those of all members.
// The response is a *GroupSynced.
type SyncGroup struct {
	GroupMemberRef
	Assignments []NamedBytes
	GroupCharge
}

// Code implements wire.Coder.
func (m *SyncGroup) Code(c *wire.Codec) {
	m.GroupMemberRef.Code(c)
	wire.Slice(c, &m.Assignments, CodeNamedBytes)
}

// GroupSynced is the response to SyncGroup.
type GroupSynced struct {
	Pending    bool // the caller must repeat the request
	Assignment []byte
}

// Code implements wire.Coder.
func (m *GroupSynced) Code(c *wire.Codec) {
	c.Bool(&m.Pending)
	c.Bytes(&m.Assignment)
}

// GroupHeartbeat renews a member's session. It fails with ReasonRebalancing if the member must join
// again. The response is a *Done.
type GroupHeartbeat struct{ GroupMemberRef }

// LeaveGroup removes a member, which may be named by Instance alone. The response is a *Done.
type LeaveGroup struct{ GroupMemberRef }

// NoOffset is the offset of a partition for which a group has committed none.
const NoOffset = -1

// GroupOffset is a committed offset. Clients name the topic, and coordinators store only its ID.
// A client may also give the ID, as in PublishBatch.
type GroupOffset struct {
	Topic     string
	TopicID   model.TopicID
	Partition model.Partition
	Offset    int64 // of the next message to read
	Metadata  string
	// Epoch is what the client has sent with the offset. Backups leave it out, because a
	// restored cluster counts epochs anew.
	Epoch CommittedEpoch
}

// CommittedEpoch is Kafka's leader epoch plus 1, so that the zero value stands for none.
type CommittedEpoch int32

// committedEpochs declares the Epoch of each offset in a call or response.
func committedEpochs[T any](tag uint32, offsets func(*T) []GroupOffset) tagged.Field[any] {
	epoch := func(o *GroupOffset) *CommittedEpoch { return &o.Epoch }
	return tagged.Each(tag, "committing a leader epoch", compat.V5, from(offsets), epoch, wire.Int[CommittedEpoch])
}

func commitFields() tagged.Fields[any] {
	return groupPrincipal(committedEpochs(2, func(c *CommitOffsets) []GroupOffset { return c.Offsets }))
}

func groupDescriptionFields() tagged.Fields[any] {
	const name = "diagnosing a consumer group"
	health := from(func(d *GroupDescription) *GroupHealth { return &d.Health })
	progress := from(func(d *GroupDescription) *[]OffsetProgress { return &d.Progress })
	groupType := from(func(d *GroupDescription) *GroupType { return &d.Type })
	assignmentEpoch := from(func(d *GroupDescription) *int32 { return &d.AssignmentEpoch })
	consumers := from(func(d *GroupDescription) *[]ConsumerDetails { return &d.Consumers })
	return tagged.Of(
		committedEpochs(1, func(d *GroupDescription) []GroupOffset { return d.Offsets }),
		tagged.Value(2, name, compat.V6, health, codeGroupHealth),
		tagged.List(3, name, compat.V6, progress, codeOffsetProgress),
		tagged.Value(4, consumerProtocol, compat.V6, groupType, wire.Uint[GroupType]),
		tagged.Value(5, consumerProtocol, compat.V6, assignmentEpoch, wire.Int[int32]),
		tagged.List(6, consumerProtocol, compat.V6, consumers, codeConsumerDetails),
		tagged.Each(7, judgingOutcomes, compat.V7, from(func(d *GroupDescription) []OffsetProgress { return d.Progress }),
			func(p *OffsetProgress) *Advance { return &p.Long }, codeAdvance),
		tagged.Value(8, judgingOutcomes, compat.V7,
			from(func(d *GroupDescription) *GroupRestarts { return &d.Health.Restarts }), codeGroupRestarts),
		groupLossesField())
}

// CodeGroupOffset codes a GroupOffset without its Epoch.
func CodeGroupOffset(c *wire.Codec, o *GroupOffset) {
	wire.String(c, &o.Topic)
	wire.Uint(c, &o.TopicID)
	wire.Uint(c, &o.Partition)
	wire.Int(c, &o.Offset)
	wire.String(c, &o.Metadata)
}

// CommitOffsets stores or deletes offsets. A commit without a Member and with a negative Generation
// needs a group without members. The coordinator responds with a *Done, and the gateway with an *OffsetsCommitted.
type CommitOffsets struct {
	GroupMemberRef
	Offsets    []GroupOffset
	Delete     bool   // needs no Member, and fails if a member subscribes to one of the topics
	MapVersion uint64 // set by the gateway: the catalog that has the topic IDs
	GroupCharge
}

// Code implements wire.Coder.
func (m *CommitOffsets) Code(c *wire.Codec) {
	m.GroupMemberRef.Code(c)
	wire.Slice(c, &m.Offsets, CodeGroupOffset)
	c.Bool(&m.Delete)
	wire.Uint(c, &m.MapVersion)
}

// OffsetsCommitted has an entry for each offset of the request: nil, or why it was left out.
type OffsetsCommitted struct{ Errs []*model.Error }

// DeleteGroup deletes a group that has no members. The response is a *Done.
type DeleteGroup struct{ GroupRef }

// Code implements wire.Coder.
func (m *DeleteGroup) Code(c *wire.Codec) { wire.String(c, &m.Group) }

// Kind implements Request.
func (m *JoinGroup) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *GroupJoined) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *SyncGroup) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *GroupSynced) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *GroupHeartbeat) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *LeaveGroup) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *CommitOffsets) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *DeleteGroup) Kind() Kind { return kindOf(m) }

func (m *JoinGroup) client() *row      { return rowOf(m) }
func (m *SyncGroup) client() *row      { return rowOf(m) }
func (m *GroupHeartbeat) client() *row { return rowOf(m) }
func (m *LeaveGroup) client() *row     { return rowOf(m) }
func (m *CommitOffsets) client() *row  { return rowOf(m) }
func (m *DeleteGroup) client() *row    { return rowOf(m) }
