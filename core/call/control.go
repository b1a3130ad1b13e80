package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxPause bounds the duration of a pause that ends by itself.
const MaxPause = 30 * 24 * time.Hour

// MaxSkipRange bounds the offsets of one SkipMessage, and the skipped messages of a subscription that a range may
// leave waiting for their dead letters.
const MaxSkipRange = 10_000

const (
	pausing       = "pausing a subscription"
	skipping      = "skipping a message"
	skippingRange = "skipping a range of messages"
)

// PauseSubscription stops new deliveries, or resumes them. While a subscription is paused, failures use no attempts.
// A second pause replaces the end of the first.
type PauseSubscription struct {
	Subscription string
	Resume       bool
	For          time.Duration // 0: until it is resumed
}

// PauseDelivery is PauseSubscription at the coordinator.
type PauseDelivery struct {
	Target
	Resume bool
	For    time.Duration
	By     string // the principal, if there is one
}

// DeliveryPaused answers PauseSubscription and PauseDelivery.
type DeliveryPaused struct{ WasPaused bool }

// SkipMessage dead-letters one unacknowledged message, whatever its attempts. It returns when that is decided, which
// can be before the dead letter is stored.
type SkipMessage struct {
	Subscription string
	PartitionOffset
	// End, unless it is 0, extends the skip to [Offset, End). Offsets with nothing to skip are then passed over
	// instead of refused.
	End model.Offset
	// Discard acknowledges the message without a dead letter. A subscription without a dead-letter topic needs it.
	Discard bool
}

// SkipMessageResult answers SkipMessage.
type SkipMessageResult struct {
	DeadLetterTopic string // empty if the message was discarded
	Count           uint64
}

// SkipDelivery is SkipMessage at the coordinator. The gateway has checked that the message exists.
type SkipDelivery struct {
	Target
	PartitionOffset
	Discard bool
	By      string // the principal, if there is one
	// End is as in SkipMessage. Messages are then the subscription's messages in the range, in ascending order and
	// with partition 0. Its other offsets are taken as acknowledged, as by a pull.
	End      model.Offset
	Messages *RangeList // nil: none
}

// RangeList holds ranges for a type that must stay comparable.
type RangeList struct{ Ranges []Range }

// All returns the ranges. l may be nil.
func (l *RangeList) All() []Range {
	if l == nil {
		return nil
	}
	return l.Ranges
}

func codeRangeList(c *wire.Codec, field **RangeList) {
	if *field == nil {
		*field = &RangeList{}
	}
	wire.Slice(c, &(*field).Ranges, codeRange)
}

// MessagesSkipped answers a SkipDelivery with an End. One without gets Empty.
type MessagesSkipped struct{ Count uint64 }

func skipMessageFields() tagged.Fields[any] {
	end := from(func(c *SkipMessage) *model.Offset { return &c.End })
	return tagged.Of(tagged.Value(1, skippingRange, compat.V7, end, wire.Uint[model.Offset]))
}

func skipDeliveryFields() tagged.Fields[any] {
	end := from(func(m *SkipDelivery) *model.Offset { return &m.End })
	messages := from(func(m *SkipDelivery) **RangeList { return &m.Messages })
	return tagged.Of(
		tagged.Value(1, skippingRange, compat.V7, end, wire.Uint[model.Offset]),
		tagged.Value(2, skippingRange, compat.V7, messages, codeRangeList),
	)
}

func (c *PauseSubscription) client() *row { return rowOf(c) }
func (c *SkipMessage) client() *row       { return rowOf(c) }

// Kind implements Request.
func (m *PauseDelivery) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *DeliveryPaused) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *SkipDelivery) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *PauseDelivery) Code(c *wire.Codec) {
	m.code(c)
	c.Bool(&m.Resume)
	c.Duration(&m.For)
	wire.String(c, &m.By)
}

// Code implements wire.Coder.
func (m *DeliveryPaused) Code(c *wire.Codec) { c.Bool(&m.WasPaused) }

// Code implements wire.Coder.
func (m *SkipDelivery) Code(c *wire.Codec) {
	m.code(c)
	codePartitionOffset(c, &m.PartitionOffset)
	c.Bool(&m.Discard)
	wire.String(c, &m.By)
}

// Kind implements Response.
func (m *MessagesSkipped) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *MessagesSkipped) Code(c *wire.Codec) { wire.Uint(c, &m.Count) }
