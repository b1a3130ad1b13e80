package call

import (
	"math"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// GroupState is the phase of a consumer group's membership protocol. The numbers are stored.
type GroupState uint8

// The states of a consumer group.
const (
	GroupEmpty      GroupState = iota // it has no members
	GroupPreparing                    // it waits for its members to join again
	GroupCompleting                   // it waits for its leader's assignments
	GroupStable

	// These take the place of GroupPreparing and GroupCompleting in a group of the consumer type.
	GroupAssigning   // it waits for the coordinator's target assignment
	GroupReconciling // its members are moving to that
)

// IsRebalancing reports whether partitions are about to change their owners.
func (s GroupState) IsRebalancing() bool { return s != GroupEmpty && s != GroupStable }

// String returns Kafka's name of the state.
func (s GroupState) String() string {
	names := [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Assigning", "Reconciling"}
	return names[min(s, GroupReconciling)]
}

// GroupSummary is a consumer group without its members and offsets.
type GroupSummary struct {
	Name                   string
	State                  GroupState
	Generation             int32 // the group's epoch, if it has the consumer type
	ProtocolType, Protocol string
	Type                   GroupType
}

// CodeGroupSummary codes a GroupSummary without its Type.
func CodeGroupSummary(c *wire.Codec, g *GroupSummary) {
	wire.String(c, &g.Name)
	wire.Uint(c, &g.State)
	wire.Int(c, &g.Generation)
	wire.String(c, &g.ProtocolType)
	wire.String(c, &g.Protocol)
}

// GroupMember describes a member of a consumer group.
type GroupMember struct {
	ID, Instance, ClientID, Host string
	Metadata, Assignment         []byte // for the group's protocol
}

func codeGroupMember(c *wire.Codec, m *GroupMember) {
	wire.String(c, &m.ID)
	wire.String(c, &m.Instance)
	wire.String(c, &m.ClientID)
	wire.String(c, &m.Host)
	c.Bytes(&m.Metadata)
	c.Bytes(&m.Assignment)
}

// GetGroup reads a consumer group. The response is a *GroupDescription, or NOT_FOUND.
type GetGroup struct {
	GroupRef
	Members, Offsets bool // with both, the response has Partitions
	// Topics must be visible to the caller. The offsets of other topics are left out if they are not.
	Topics []string
	Lag    bool // add the bounds of the logs to Partitions
}

// GetGroupLag returns the request for all that is known of a group.
func GetGroupLag(name string) *GetGroup {
	return &GetGroup{GroupRef: GroupRef{name}, Members: true, Offsets: true, Lag: true}
}

// Code implements wire.Coder.
func (m *GetGroup) Code(c *wire.Codec) {
	wire.String(c, &m.Group)
	c.Bool(&m.Members)
	c.Bool(&m.Offsets)
	wire.Slice(c, &m.Topics, wire.String[string])
	c.Bool(&m.Lag)
}

// GroupDescription is the response to GetGroup.
type GroupDescription struct {
	GroupSummary
	Members    []GroupMember
	Offsets    []GroupOffset
	Partitions []GroupPartition // those that are assigned or have an offset, by topic and number
	// Unassigned are the other partitions of the topics that the group has read, without their bounds. The gateway adds
	// them.
	Unassigned []GroupPartition

	// These need a request for members and offsets. The gateway moves Progress into Partitions.
	Health   GroupHealth
	Progress []OffsetProgress
	Losses   LostMessages

	// These are set for a group of the consumer type. Its Members have their partitions in the classic encoding.
	AssignmentEpoch int32
	Consumers       []ConsumerDetails // one for each of Members

	// Subscriptions are those of a share group, which has Consumers and no Offsets. The gateway adds them.
	Subscriptions []ShareSubscription
}

// ShareSubscription is a subscription that a share group uses.
type ShareSubscription struct {
	Topic, Ref string
	Automatic  bool // the group has created it
}

// Code implements wire.Coder. The gateway adds Partitions.
func (m *GroupDescription) Code(c *wire.Codec) {
	CodeGroupSummary(c, &m.GroupSummary)
	wire.Slice(c, &m.Members, codeGroupMember)
	wire.Slice(c, &m.Offsets, CodeGroupOffset)
}

// GroupPartition is a group's progress in one partition.
type GroupPartition struct {
	GroupOffset
	Member          string // empty: not assigned
	LocatedPosition        // the bounds of the log
	Progress        CommitProgress
	Backlog         GroupBacklog
}

// LagStart returns the offset from which Lag counts. Without a committed offset, that is beyond any log.
func (p *GroupPartition) LagStart() model.Offset {
	if p.Offset < 0 {
		return math.MaxUint64
	}
	return model.Offset(p.Offset)
}

// Lag returns how many stored messages follow the committed offset, and whether that is known.
func (p *GroupPartition) Lag() (uint64, bool) {
	if p.Located == nil || p.Offset < 0 {
		return 0, false
	}
	return p.Gaps.Count(max(p.LogStart, p.LagStart()), p.HighWatermark), true
}

// ListGroups lists the consumer groups of a cluster or a coordinator. The response is a *GroupList.
type ListGroups struct {
	// The gateway sets these for a ListGroupPage.
	After string
	Limit uint32
}

// Range returns the interval [from, to) that the request selects from n ascending names.
func (m *ListGroups) Range(n int, name func(i int) string) (from, to int) {
	from = sort.Search(n, func(i int) bool { return name(i) > m.After })
	if m.Limit == 0 {
		return from, n
	}
	return from, min(n, from+int(m.Limit))
}

// Code implements wire.Coder.
func (*ListGroups) Code(*wire.Codec) {}

// GroupList is sorted by name.
type GroupList struct{ Groups []GroupSummary }

// Code implements wire.Coder.
func (m *GroupList) Code(c *wire.Codec) { wire.Slice(c, &m.Groups, CodeGroupSummary) }

// ImportGroup gives a consumer group the offsets of a backup. The response is a *Done.
type ImportGroup struct {
	Name, ProtocolType string
	Offsets            []GroupOffset
	MapVersion         uint64 // of a catalog in which the restore has begun
}

// Code implements wire.Coder.
func (m *ImportGroup) Code(c *wire.Codec) {
	wire.String(c, &m.Name)
	wire.String(c, &m.ProtocolType)
	wire.Slice(c, &m.Offsets, CodeGroupOffset)
	wire.Uint(c, &m.MapVersion)
}

// CoordinatorBackup is the content of a coordinator's manifest. Without consumer groups, it is encoded
// like the CursorBackup of cluster version 2.
type CoordinatorBackup struct {
	Cursors CursorBackup
	Groups  []ImportGroup
	// Imported says that Groups takes the place of the groups that a restore gave this coordinator.
	Imported bool
}

// Code implements wire.Coder.
func (m *CoordinatorBackup) Code(c *wire.Codec) {
	if m.Cursors.Code(c); c.Decoding && len(c.Buf) > 0 || len(m.Groups) > 0 || m.Imported {
		c.Version(1)
		wire.Slice(c, &m.Groups, func(c *wire.Codec, g *ImportGroup) { g.Code(c) })
		c.Bool(&m.Imported)
	}
}

// Kind implements Request.
func (m *GetGroup) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *GroupDescription) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ListGroups) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *GroupList) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ImportGroup) Kind() Kind { return kindOf(m) }

func (m *GetGroup) client() *row   { return rowOf(m) }
func (m *ListGroups) client() *row { return rowOf(m) }
