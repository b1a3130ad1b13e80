package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxPause bounds the duration of a pause that ends by itself.
const MaxPause = 30 * 24 * time.Hour

const (
	pausing  = "pausing a subscription"
	skipping = "skipping a message"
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
	// Discard acknowledges the message without a dead letter. A subscription without a dead-letter topic needs it.
	Discard bool
}

// SkipMessageResult answers SkipMessage.
type SkipMessageResult struct {
	DeadLetterTopic string // empty if the message was discarded
}

// SkipDelivery is SkipMessage at the coordinator. The gateway has checked that the message exists.
type SkipDelivery struct {
	Target
	PartitionOffset
	Discard bool
	By      string // the principal, if there is one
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
