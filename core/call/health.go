package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the facts that a coordinator adds to a Description.
// Package core/diagnosis judges them.

// MaxClientInfoBytes bounds each field of a ClientInfo.
const MaxClientInfoBytes = 128

// ClientInfo describes the process behind a member. Any field can be empty.
type ClientInfo struct {
	Address   string // of its connection, as its node sees it
	Principal string // set by the gateway
	Version   string // as the client states it
}

// Health describes a whole subscription.
type Health struct {
	Now     model.Wall // by the coordinator's clock
	Pause   Pause
	Breaker BreakerStatus
	Failing FailureRun
	// UnattendedFor is how long it has had no member, as far as this leader knows.
	UnattendedFor time.Duration
	// Window is the time that PartitionHealth.Completed covers. It is 0 until the leader has measured long enough.
	Window time.Duration
	// DeadLetters counts the dead letters of the subscription. It can start again at 0 after a restore or a recovery.
	DeadLetters uint64
	Discards    Discards
}

// Discards describes the messages that a subscription has dropped; see model.SubscriptionSettings.Discards.
type Discards struct {
	Count   uint64 // like Health.DeadLetters
	Last    PartitionOffset
	LastAgo time.Duration
}

// Pause describes an operator's pause.
type Pause struct {
	Paused    bool
	For       time.Duration // so far
	Remaining time.Duration // 0: until it is resumed
	By        string        // the principal, if there is one
}

// BreakerState is the state of a subscription's circuit breaker.
type BreakerState uint8

// States of a circuit breaker.
const (
	BreakerOff    BreakerState = iota
	BreakerClosed              // delivery is normal
	BreakerOpen                // retries are slow, and use no attempts unless their messages are proven bad
)

// BreakerBudget is how many messages that are not proven bad can become dead letters without a success in between.
const BreakerBudget = 10

// BreakerStatus describes a circuit breaker.
type BreakerStatus struct {
	State   BreakerState
	OpenFor time.Duration
	ProbeIn time.Duration // only 0.7.0 sets it, and nothing reads it
	// BudgetLeft is how many more messages may be dead-lettered before one succeeds.
	BudgetLeft uint32
}

// FailureRun describes the failures since the last success. Without any, only LastAgo can be set.
type FailureRun struct {
	Messages uint32        // different ones; the count stops at MinMessages
	For      time.Duration // since the first failure
	LastAgo  time.Duration
	// Unavailable means that the consumer itself has put the blame on its dependency, as push does for its endpoint.
	Unavailable bool
	Member      model.MemberID // of the last failure; empty if unknown
	Error       string         // of the last failure; only for callers who may consume
}

// ObstacleKind classifies what keeps the broker from delivering a partition's messages.
type ObstacleKind uint8

// Kinds of obstacle.
const (
	NoObstacle    ObstacleKind = iota
	ObstacleDelay              // the message at the cursor waits for its redelivery
	ObstacleLimit              // see the limits that stop delivery
	ObstacleFault              // a dead-letter topic, a disk or the object store
)

// Obstacle is the typed form of CursorState.Waits.
type Obstacle struct {
	Kind  ObstacleKind
	Delay time.Duration // what is left of it
	Limit string        // its name
}

// Prefixes of CursorState.Waits. The remaining time follows the first, and a limit's name and a colon the second.
const (
	DelayPrefix = "redelivery in "
	LimitPrefix = "limit "
)

// FailedMessage is a partition's unacknowledged message that has been failing for the longest time.
type FailedMessage struct {
	Present  bool
	Offset   model.Offset
	Attempts uint32
	For      time.Duration // since its first failure; after an outage, 0 until it fails again
	// Cause says how the last attempt ended, as a dead letter's attribute does.
	Cause string
	// Member and Error are those of the last attempt. A failover forgets them.
	Member model.MemberID
	Error  string // only for callers who may consume
}

// RunningMessage is a partition's first leased message. It may only be waiting in a buffer; see Handlers.
type RunningMessage struct {
	Present bool
	Offset  model.Offset
	Member  model.MemberID
	// For is how long its handler has probably been running. The time in which the member completed
	// earlier deliveries is left out, because the message may have waited in its buffer.
	For time.Duration
}

// PartitionHealth describes one partition of a subscription.
type PartitionHealth struct {
	AckedAhead uint64        // messages beyond the cursor
	Waiting    uint64        // in shared mode, messages that pulls have reached and that nobody holds
	Completed  uint64        // messages that were acked, filtered or dead-lettered during Health.Window
	Returned   uint64        // deliveries that ended without an ack during Health.Window
	IdleFor    time.Duration // since the last delivery or completion, as far as this leader knows
	// Deferred is set if the last nack of the message at the cursor has asked for a delay and reported no error.
	Deferred  bool
	Unblocked bool // only 0.7.0 sets it, and nothing reads it
	Failed    FailedMessage
	Running   RunningMessage
}

func codeClientInfo(c *wire.Codec, v *ClientInfo) {
	wire.String(c, &v.Address)
	wire.String(c, &v.Principal)
	wire.String(c, &v.Version)
}

func codeHealth(c *wire.Codec, v *Health) {
	wire.Int(c, &v.Now)
	c.Bool(&v.Pause.Paused)
	c.Duration(&v.Pause.For)
	c.Duration(&v.Pause.Remaining)
	wire.String(c, &v.Pause.By)

	wire.Uint(c, &v.Breaker.State)
	c.Duration(&v.Breaker.OpenFor)
	c.Duration(&v.Breaker.ProbeIn)
	wire.Uint(c, &v.Breaker.BudgetLeft)

	wire.Uint(c, &v.Failing.Messages)
	c.Duration(&v.Failing.For)
	c.Duration(&v.Failing.LastAgo)
	c.Bool(&v.Failing.Unavailable)
	wire.String(c, &v.Failing.Member)
	wire.String(c, &v.Failing.Error)

	c.Duration(&v.UnattendedFor)
	c.Duration(&v.Window)
	wire.Uint(c, &v.DeadLetters)

	wire.Uint(c, &v.Discards.Count)
	codePartitionOffset(c, &v.Discards.Last)
	c.Duration(&v.Discards.LastAgo)
}

func codeObstacle(c *wire.Codec, v *Obstacle) {
	wire.Uint(c, &v.Kind)
	c.Duration(&v.Delay)
	wire.String(c, &v.Limit)
}

func codePartitionHealth(c *wire.Codec, v *PartitionHealth) {
	wire.Uint(c, &v.AckedAhead)
	wire.Uint(c, &v.Waiting)
	wire.Uint(c, &v.Completed)
	wire.Uint(c, &v.Returned)
	c.Duration(&v.IdleFor)
	c.Bool(&v.Deferred)
	c.Bool(&v.Unblocked)

	if c.Bool(&v.Failed.Present); v.Failed.Present {
		wire.Uint(c, &v.Failed.Offset)
		wire.Uint(c, &v.Failed.Attempts)
		c.Duration(&v.Failed.For)
		wire.String(c, &v.Failed.Cause)
		wire.String(c, &v.Failed.Member)
		wire.String(c, &v.Failed.Error)
	}
	if c.Bool(&v.Running.Present); v.Running.Present {
		wire.Uint(c, &v.Running.Offset)
		wire.String(c, &v.Running.Member)
		c.Duration(&v.Running.For)
	}
}

const diagnosing = "diagnosing a subscription"

func descriptionFields() tagged.Fields[any] {
	members := from(func(m *Description) []MemberState { return m.Members })
	cursors := from(func(m *Description) []CursorState { return m.Cursors })
	return tagged.Of(
		tagged.Value(1, diagnosing, compat.V6, from(func(m *Description) *Health { return &m.Health }), codeHealth),
		tagged.Each(2, diagnosing, compat.V6, members, func(m *MemberState) *ClientInfo { return &m.Client },
			codeClientInfo),
		tagged.Each(3, diagnosing, compat.V6, cursors, func(s *CursorState) *Obstacle { return &s.Obstacle }, codeObstacle),
		tagged.Each(4, diagnosing, compat.V6, cursors, func(s *CursorState) *PartitionHealth { return &s.Health },
			codePartitionHealth),
		tagged.Value(5, judgingOutcomes, compat.V7, from(func(m *Description) *Outcomes { return &m.Outcomes }),
			codeOutcomes),
		tagged.Each(6, judgingOutcomes, compat.V7, members, func(m *MemberState) *MemberHealth { return &m.Health },
			codeMemberHealth),
		tagged.Each(7, judgingOutcomes, compat.V7, cursors, func(s *CursorState) *PartitionProgress { return &s.Progress },
			codePartitionProgress),
		tagged.Each(8, "a member's circuit breaker", compat.V8, members,
			func(m *MemberState) *bool { return &m.Health.IsBreakerOpen }, (*wire.Codec).Bool),
		tagged.Each(9, "telling waiting messages from retries", compat.V8, cursors,
			func(s *CursorState) *Ready { return &s.Ready }, codeReady),
		unhandledField(), deletedField(), givenUpField())
}

// Known reports whether the coordinator has filled in the facts. Release 0.7.0 does not while its catalog lags.
func (h *Health) Known() bool { return h.Now != 0 }

func nackCursorsFields() tagged.Fields[any] {
	text := from(func(m *NackCursors) *string { return &m.Unavailable })
	memberLost := from(func(m *NackCursors) *bool { return &m.MemberLost })
	return tagged.Of(
		tagged.Value(1, diagnosing, compat.V6, text, wire.String[string]),
		tagged.Value(2, shareGroups, compat.V6, memberLost, (*wire.Codec).Bool))
}
