package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MemberHeartbeat is the ExtendLease of a member that takes part in handovers. The call fails with FENCED only if the
// session has ended.
type MemberHeartbeat struct {
	ExtendLease
	Report MemberReport
}

// MemberHeartbeatResult answers MemberHeartbeat.
type MemberHeartbeatResult struct{ Assignment *Assignment }

func (c *MemberHeartbeat) client() *row { return rowOf(c) }

// ReportMember is a MemberHeartbeat on its way to the coordinator, which responds with an Assignment.
type ReportMember struct {
	ExtendLeases
	Report MemberReport
}

// MemberReport tells the coordinator which handlers it need not wait for.
type MemberReport struct {
	// Generation is that of the last assignment that the member has acted on, or 0.
	Generation model.Generation
	// Stale lists the partitions in which a handler still runs for a message from before the fence.
	Stale []model.Partition
	// Released lists the handovers for which no handler runs and all acks have been answered.
	Released []HandoverID
	// Drain is nil unless the member is stopping.
	Drain *Drain
	// Handlers is for the diagnosis.
	Handlers Handlers
}

// HandoverID names one attempt to move a partition. The coordinator can give an attempt up, and a late release of that
// one must not end the next.
type HandoverID uint64

// Assignment says which messages a member may handle.
type Assignment struct {
	Generation model.Generation
	// Partitions ascend. In ordered mode they are all that the member owns, and in shared mode those whose fence is above
	// the report's generation.
	Partitions []AssignedPartition
	// Expired lists the request's messages whose leases have ended. In ordered mode, earlier ones may have too.
	Expired []PartitionOffset
	// ValidFor counts from when the request was sent. That long, no other member gets this one's messages, except through
	// a handover or a seek. It is 0 while leases are ending, and the request is then to be repeated.
	ValidFor time.Duration
	// Skipped lists the messages that an operator has recently skipped.
	Skipped []PartitionOffset
	// Paused says that no handler should start.
	Paused bool
	// AcceptsUnstarted says that a client may nack with Unsent. It is set in shared mode.
	AcceptsUnstarted bool
}

// AssignedPartition is one partition of an Assignment.
type AssignedPartition struct {
	Partition model.Partition
	Fence     model.Generation
	Handover  HandoverID    // 0: the partition stays
	TimeLeft  time.Duration // until it moves without a release
}

// FlowControl reserves a part of an ordered consumer's buffer for each partition that it can handle at once. With key
// order, it limits the leases of each key to PerKey. The zero value sets no limit.
type FlowControl struct {
	Buffer      uint32 // messages
	Concurrency uint32 // partitions
}

// PerKey returns an equal part of the buffer, or 0 for no limit.
func (f FlowControl) PerKey() uint32 {
	if f.Buffer == 0 || f.Concurrency <= 1 {
		return 0
	}
	return max(1, f.Buffer/f.Concurrency)
}

func grantFields() tagged.Fields[any] {
	flow := from(func(m *Grant) *FlowControl { return &m.FlowControl })
	code := func(c *wire.Codec, f *FlowControl) {
		wire.Uint(c, &f.Buffer)
		wire.Uint(c, &f.Concurrency)
	}
	client := from(func(m *Grant) *ClientInfo { return &m.Client })
	prefetches := from(func(m *Grant) *bool { return &m.Prefetches })
	incremental := from(func(m *Grant) *Incremental { return &m.Incremental })
	return tagged.Of(
		tagged.Value(1, "flow control per partition", compat.V5, flow, code),
		tagged.Value(2, diagnosing, compat.V6, client, codeClientInfo),
		tagged.Value(3, incrementalGrant, compat.V6, incremental, codeIncremental),
		scopeField(4, func(m *Grant) **Scope { return &m.Scope }),
		consumerField(5, func(m *Grant) *Consumer { return &m.Consumer }),
		tagged.Value(6, "a share consumer's prefetch", compat.V7, prefetches, (*wire.Codec).Bool))
}

func deliverFields() tagged.Fields[any] {
	readTime := from(func(m *Deliver) *time.Duration { return &m.ReadTime })
	buffered := from(func(m *Deliver) *Buffered { return &m.Buffered })
	return tagged.Of(
		tagged.Value(1, "the duration of a pull's reads", compat.V5, readTime, (*wire.Codec).Duration),
		tagged.Value(2, "a buffered pull", compat.V6, buffered, CodeBuffered),
		scopeField(3, func(m *Deliver) **Scope { return &m.Scope }),
		consumerField(4, func(m *Deliver) *Consumer { return &m.Consumer }))
}

func grantedFields() tagged.Fields[any] {
	withheld := from(func(m *Granted) *bool { return &m.Withheld })
	idle := from(func(m *Granted) **IdleGrant { return &m.Idle })
	waitLimit := from(func(m *Granted) *time.Duration { return &m.WaitLimit })
	return tagged.Of(
		tagged.Value(1, "flow control per partition", compat.V5, withheld, (*wire.Codec).Bool),
		tagged.Value(2, incrementalGrant, compat.V6, idle, codeIdleGrant),
		tagged.Value(3, shareGroups, compat.V6, waitLimit, (*wire.Codec).Duration))
}

// Kind implements Request.
func (m *ReportMember) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *Assignment) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *ReportMember) Code(c *wire.Codec) {
	m.ExtendLeases.Code(c)
	wire.Uint(c, &m.Report.Generation)
	wire.Slice(c, &m.Report.Stale, func(c *wire.Codec, p *model.Partition) { wire.Uint(c, p) })
	wire.Slice(c, &m.Report.Released, func(c *wire.Codec, id *HandoverID) { wire.Uint(c, id) })
}

// Code implements wire.Coder.
func (m *Assignment) Code(c *wire.Codec) {
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.Partitions, func(c *wire.Codec, p *AssignedPartition) {
		wire.Uint(c, &p.Partition)
		wire.Uint(c, &p.Fence)
		wire.Uint(c, &p.Handover)
		c.Duration(&p.TimeLeft)
	})
	wire.Slice(c, &m.Expired, codePartitionOffset)
	c.Duration(&m.ValidFor)
}

func assignmentFields() tagged.Fields[any] {
	skipped := from(func(m *Assignment) *[]PartitionOffset { return &m.Skipped })
	code := func(c *wire.Codec, list *[]PartitionOffset) { wire.Slice(c, list, codePartitionOffset) }
	paused := from(func(m *Assignment) *bool { return &m.Paused })
	acceptsUnstarted := from(func(m *Assignment) *bool { return &m.AcceptsUnstarted })
	return tagged.Of(
		tagged.List(1, skipping, compat.V6, skipped, code),
		tagged.Value(2, "a pause of buffered messages", compat.V7, paused, (*wire.Codec).Bool),
		tagged.Value(3, "giving back unstarted messages", compat.V7, acceptsUnstarted, (*wire.Codec).Bool))
}

func ackCursorsFields() tagged.Fields[any] {
	deliveries := from(func(m *AckCursors) *[]uint64 { return &m.Deliveries })
	code := func(c *wire.Codec, ids *[]uint64) { wire.Slice(c, ids, wire.Uint[uint64]) }
	whileLeased := from(func(m *AckCursors) *bool { return &m.WhileLeased })
	return tagged.Of(
		tagged.List(1, "an ack that names its deliveries", compat.V5, deliveries, code),
		tagged.Value(2, shareGroups, compat.V6, whileLeased, (*wire.Codec).Bool))
}
