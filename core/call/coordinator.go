package call

import (
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Target names a subscription to its coordinator. A coordinator whose catalog is
// older than MapVersion and does not know it answers STALE_MAP, not NOT_FOUND.
type Target struct {
	Subscription string // topic/name
	MapVersion   uint64
}

func (m *Target) code(c *wire.Codec) {
	wire.String(c, &m.Subscription)
	wire.Uint(c, &m.MapVersion)
}

// Grant asks what a member may read now. It joins an unknown member and renews
// a known one's session. It is the first third of a pull: grant, read, deliver.
// While the member has no room or no partition it is held, up to Wait.
type Grant struct {
	Target
	Member       model.MemberID
	Static       bool
	PullSequence uint64 // 0: each pull starts at the cursor
	MaxMessages  uint32
	MaxInFlight  uint32        // messages out with the member at most, below the subscription's own limit; 0: that one
	Wait         time.Duration // how long to be held while there is nothing to read
	Follows      bool          // part of a stream: refused where the pull before it is not known
	// Started tells processes apart that use one name: the latest is served. 0: not told.
	Started model.Wall

	Detached *Detached // if set, the request has another kind

	FlowControl FlowControl // as in Pull; it needs cluster version 5
	Client      ClientInfo  // it needs cluster version 6
	Incremental Incremental // it needs cluster version 6
	Scope       *Scope
	Consumer    Consumer // it needs cluster version 7
	Prefetches  bool     // as in Pull; it needs cluster version 7
}

// Granted answers Grant. With a PullSequence seen before, Ranges are those of
// the first answer, one per partition, to be read up to their ends; else the
// gateway reads on from From, up to To if that is not 0. Either way it leaves out
// what is Acked. Ranges rotate from grant to grant so that no partition starves.
// From cluster version 3 on, a shared grant may have several ranges of a partition, in order of
// preference, and its Deliver keeps that order.
type Granted struct {
	Member     model.MemberID
	Generation model.Generation
	Replay     bool
	Room       uint32 // shared: messages that the member may be given
	Ranges     []Range
	Acked      []Range // within Ranges, by partition, ascending
	Skipped    []Range // told until confirmed by the next pull
	// Withheld says that the request's flow control has left out a partition, which the next ack may open.
	Withheld bool
	Idle     *IdleGrant // only if the request was Incremental, and then not always
	// WaitLimit, unless it is 0, shortens the wait of a pull with a Scope. Its member's acks or next messages
	// need another request, which a Kafka client may send only after this one.
	WaitLimit time.Duration
}

// Deliver tells the coordinator what a pull is about to hand out; only after its
// answer may the gateway do so. Ranges of one partition ascend. Skips are ranges found to lie below the log's start.
type Deliver struct {
	Target
	Member       model.MemberID
	Generation   model.Generation
	PullSequence uint64
	Ranges       []Range
	Skips        []Range
	Token        uint64   // the same when it is asked again, and of no other pull
	Keys         []uint32 // key_ordered: upper half of the key's hash, by message of Ranges
	Filtered     []Range  // of what was read, what the subscription's filter does not want
	MaxInFlight  uint32   // as in Grant
	// Messages is how many of Ranges the pull wants at most: what others take first
	// it gets further on. 0: all of them.
	Messages uint32

	Detached *Detached // as in Grant
	Sizes    []uint32  // with a byte limit, or for a Pub/Sub stream: bytes by message of Ranges

	// Ends has offsets that the logs have reached, in shared mode. If set, the request has another kind,
	// which needs cluster version 3.
	Ends []PartitionOffset

	// ReadTime is how long the reads took, if that exceeds the session timeout. It needs cluster version 5.
	ReadTime time.Duration
	Buffered Buffered // it needs cluster version 6
	Scope    *Scope
	Consumer Consumer // it needs cluster version 7
}

// Delivered answers Deliver: the ranges that may go out, each a part of one of
// Deliver's (without what is acked, and without those of partitions no longer
// owned, or moved by a seek meanwhile), and what was skipped.
type Delivered struct {
	Generation model.Generation
	Delivery   uint64 // shared: names what this pull was given; 0: nothing
	Ranges     []Range
	Skipped    []Range
	// Continuations is set in ordered mode, from cluster version 6 on.
	Continuations []Continuation
}

// AckCursors acknowledges up to, exclusively, an offset per partition, or single
// offsets ahead of the cursor. Ends carries fresh high watermarks when the
// coordinator asked for them by CHECK_END.
type AckCursors struct {
	Target
	Member     model.MemberID
	Generation model.Generation
	UpTo       []PartitionOffset
	Offsets    []PartitionOffset
	Ends       []PartitionOffset
	Deliveries []uint64 // as in Ack; it needs cluster version 5

	WhileLeased bool // as in Ack
}

// ReasonCheckEnd is internal to gateway and coordinator: the ack lies above what
// is known to be delivered; ask again with a fresh high watermark in Ends.
const ReasonCheckEnd model.Reason = "CHECK_END"

// ReasonGrantAnew is internal to gateway and coordinator: what a delivery was granted is
// void, say because another node leads by now. The same one would be refused for good.
const ReasonGrantAnew model.Reason = "GRANT_ANEW"

// AckResult is one partition's outcome.
type AckResult struct {
	Partition model.Partition
	Cursor    model.Offset
	Err       *model.Error
}

// Acked answers AckCursors, one result per partition named, in the order named.
type Acked struct {
	Results []AckResult
	Refused []RefusedLease // with exactly-once delivery
}

// MaxUnavailableDelay bounds the backoff after a nack with Unavailable, and so the time to notice that a push endpoint
// takes requests again.
const MaxUnavailableDelay = 10 * time.Second

// NackCursors gives messages back: each counts an attempt, and what was given
// from the lowest of a partition on is void. Answered by Acked, one result per
// partition named. Ends is as in AckCursors.
type NackCursors struct {
	Target
	Member     model.MemberID
	Generation model.Generation
	Offsets    []PartitionOffset
	Deliveries []uint64      // shared: by offset
	Delay      time.Duration // until they come again; AtOnce: none; 0: the subscription's backoff
	Ends       []PartitionOffset
	Sequence   uint64 // ordered: the nack's number; made again it counts nothing; 0: none
	Unsent     bool   // see Nack; selects the kind, which needs cluster version 3

	Detail *NackDetail // likewise; it has no effect with Unsent
	// Unavailable, with Unsent, is the error of a dependency. From cluster version 8 on, the messages back off.
	Unavailable string
	MemberLost  bool // as in Nack
}

// ExtendLeases sets the time left for the leases up to those that hold the
// offsets named, and renews the member's session. Answered as NackCursors.
type ExtendLeases struct {
	Target
	Member     model.MemberID
	Generation model.Generation
	Offsets    []PartitionOffset
	Deliveries []uint64      // shared: by offset
	Extension  time.Duration // from now; 0: the ack deadline
}

// MoveCursors is a seek whose places are resolved. Offsets must lie in
// [log start, high watermark] as read freshly by the gateway. With a snapshot's
// name the cursors go where they were then, those of the partitions in Only or,
// if it is empty, of all.
type MoveCursors struct {
	Target
	To       []PartitionOffset
	Snapshot string
	Only     []model.Partition
}

// Moved answers MoveCursors; To is where the cursors are now.
type Moved struct {
	Generation model.Generation
	To         []PartitionOffset
}

// Leave ends a member's session at once.
type Leave struct {
	Target
	Member model.MemberID
}

// Heartbeat renews a member's session.
type Heartbeat struct {
	Target
	Member     model.MemberID
	Generation model.Generation
}

// Describe asks for the state, linearizably.
type Describe struct {
	Target
	GivenUp bool // asks for Description.GivenUp; it needs cluster version 8
}

// MemberState is one member's.
type MemberState struct {
	ID         model.MemberID
	Static     bool
	IdleFor    int64 // nanoseconds since it was last heard of
	Partitions []model.Partition
	Leased     uint64        // messages that are out with it
	StalledFor time.Duration // only 0.7.0 sets it, and nothing reads it
	Client     ClientInfo    // of its latest pull; it needs cluster version 6

	Health MemberHealth // it needs cluster version 7
}

// CursorState is one partition's.
type CursorState struct {
	Partition model.Partition
	Cursor    model.Offset
	Owner     model.MemberID // empty: none
	Fence     model.Generation
	Leased    uint64 // messages delivered and not acked
	Returned  uint64 // deliveries that ended without an ack, ever
	Waits     string // what holds up delivery; empty: nothing, or not for long

	// These need cluster version 6.
	Obstacle Obstacle
	Health   PartitionHealth

	Deleted  Deleted           // it needs cluster version 7
	Progress PartitionProgress // it needs cluster version 7
	Ready    Ready             // it needs cluster version 8
}

// Description answers Describe.
type Description struct {
	Generation model.Generation
	ExpiresIn  time.Duration // unless somebody uses it; 0: it does not expire, or is in use
	Members    []MemberState
	Cursors    []CursorState
	Health     Health    // it needs cluster version 6
	Unhandled  Unhandled // it needs cluster version 7
	Outcomes   Outcomes  // it needs cluster version 7
	GivenUp    []GivenUp // by partition, if it was asked for
}

// Kinds of coordinator calls.
func (m *Granted) Kind() Kind      { return kindOf(m) }
func (m *Delivered) Kind() Kind    { return kindOf(m) }
func (m *AckCursors) Kind() Kind   { return kindOf(m) }
func (m *Acked) Kind() Kind        { return kindOf(m) }
func (m *MoveCursors) Kind() Kind  { return kindOf(m) }
func (m *Moved) Kind() Kind        { return kindOf(m) }
func (m *Leave) Kind() Kind        { return kindOf(m) }
func (m *Heartbeat) Kind() Kind    { return kindOf(m) }
func (m *Describe) Kind() Kind     { return kindOf(m) }
func (m *Description) Kind() Kind  { return kindOf(m) }
func (m *ExtendLeases) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *Grant) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	c.Bool(&m.Static)
	wire.Uint(c, &m.PullSequence)
	wire.Uint(c, &m.MaxMessages)
	wire.Uint(c, &m.MaxInFlight)
	c.Duration(&m.Wait)
	c.Bool(&m.Follows)
	wire.Int(c, &m.Started)
	if m.Detached != nil {
		m.Detached.code(c)
	}
}

// Code implements wire.Coder.
func (m *Granted) Code(c *wire.Codec) {
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	c.Bool(&m.Replay)
	wire.Uint(c, &m.Room)
	wire.Slice(c, &m.Ranges, codeRange)
	wire.Slice(c, &m.Acked, codeRange)
	wire.Slice(c, &m.Skipped, codeRange)
}

// Code implements wire.Coder.
func (m *Deliver) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	wire.Uint(c, &m.PullSequence)
	wire.Slice(c, &m.Ranges, codeRange)
	wire.Slice(c, &m.Skips, codeRange)
	wire.Uint(c, &m.Token)
	wire.Slice(c, &m.Keys, func(c *wire.Codec, k *uint32) { wire.Uint(c, k) })
	wire.Slice(c, &m.Filtered, codeRange)
	wire.Uint(c, &m.MaxInFlight)
	wire.Uint(c, &m.Messages)
	if len(m.Ends) > 0 {
		wire.Slice(c, &m.Ends, codePartitionOffset)
		detached := m.Detached != nil
		if c.Bool(&detached); detached && c.Decoding {
			m.Detached = &Detached{}
		}
		if c.Decoding && c.Err == nil && len(m.Ends) == 0 {
			c.Fail(errors.New("a delivery of this kind must name the end of a log"))
		}
	}
	if m.Detached != nil {
		m.Detached.code(c)
		wire.Slice(c, &m.Sizes, func(c *wire.Codec, n *uint32) { wire.Uint(c, n) })
	}
}

// Code implements wire.Coder.
func (m *Delivered) Code(c *wire.Codec) {
	wire.Uint(c, &m.Generation)
	wire.Uint(c, &m.Delivery)
	wire.Slice(c, &m.Ranges, codeRange)
	wire.Slice(c, &m.Skipped, codeRange)
}

// Code implements wire.Coder.
func (m *AckCursors) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.UpTo, codePartitionOffset)
	wire.Slice(c, &m.Offsets, codePartitionOffset)
	wire.Slice(c, &m.Ends, codePartitionOffset)
}

// Code implements wire.Coder.
func (m *Acked) Code(c *wire.Codec) {
	wire.Slice(c, &m.Results, func(c *wire.Codec, v *AckResult) {
		wire.Uint(c, &v.Partition)
		wire.Uint(c, &v.Cursor)
		CodeError(c, &v.Err)
	})
}

// Code implements wire.Coder.
func (m *NackCursors) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.Offsets, codePartitionOffset)
	wire.Slice(c, &m.Deliveries, codeDelivery)
	c.Duration(&m.Delay)
	wire.Slice(c, &m.Ends, codePartitionOffset)
	wire.Uint(c, &m.Sequence)
	if m.Detail != nil {
		m.Detail.code(c)
		c.Bool(&m.Unsent)
	}
}

// Code implements wire.Coder.
func (m *ExtendLeases) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.Offsets, codePartitionOffset)
	wire.Slice(c, &m.Deliveries, codeDelivery)
	c.Duration(&m.Extension)
}

func codeDelivery(c *wire.Codec, d *uint64) { wire.Uint(c, d) }

// Code implements wire.Coder.
func (m *MoveCursors) Code(c *wire.Codec) {
	m.code(c)
	wire.Slice(c, &m.To, codePartitionOffset)
	wire.String(c, &m.Snapshot)
	wire.Slice(c, &m.Only, func(c *wire.Codec, p *model.Partition) { wire.Uint(c, p) })
}

// Code implements wire.Coder.
func (m *Moved) Code(c *wire.Codec) {
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.To, codePartitionOffset)
}

// Code implements wire.Coder.
func (m *Leave) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
}

// Code implements wire.Coder.
func (m *Heartbeat) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
}

// Code implements wire.Coder.
func (m *Describe) Code(c *wire.Codec) { m.code(c) }

// Code implements wire.Coder.
func (m *Description) Code(c *wire.Codec) {
	wire.Uint(c, &m.Generation)
	c.Duration(&m.ExpiresIn)
	wire.Slice(c, &m.Members, func(c *wire.Codec, v *MemberState) {
		wire.String(c, &v.ID)
		c.Bool(&v.Static)
		wire.Int(c, &v.IdleFor)
		wire.Slice(c, &v.Partitions, func(c *wire.Codec, p *model.Partition) { wire.Uint(c, p) })
		wire.Uint(c, &v.Leased)
		c.Duration(&v.StalledFor)
	})
	wire.Slice(c, &m.Cursors, func(c *wire.Codec, v *CursorState) {
		wire.Uint(c, &v.Partition)
		wire.Uint(c, &v.Cursor)
		wire.String(c, &v.Owner)
		wire.Uint(c, &v.Fence)
		wire.Uint(c, &v.Leased)
		wire.Uint(c, &v.Returned)
		wire.String(c, &v.Waits)
	})
}
