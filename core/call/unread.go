package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxUnreadDeliveries bounds the deliveries of one ExtendUnread. A member never holds more messages.
const MaxUnreadDeliveries = 10_000

// ExtendUnread extends the detached leases of messages that a stream has sent, and that its consumer has not read yet.
// It is for consumers that extend every lease themselves once they have read the message, so that a lease which nobody
// has extended is unread. It never shortens a lease, and a new coordinator leader may not know of the extension.
type ExtendUnread struct {
	Subscription string
	Member       model.MemberID // its session is renewed, if it has one
	Deliveries   []uint64
	Extension    time.Duration // from now; 0 only asks what is unread
}

// ExtendUnreadLeases is ExtendUnread at the coordinator.
type ExtendUnreadLeases struct {
	Target
	Member     model.MemberID
	Deliveries []uint64
	Extension  time.Duration
}

// UnreadExtended answers ExtendUnread and ExtendUnreadLeases.
type UnreadExtended struct {
	Deliveries []uint64 // those that still have an unread message, in ascending order
}

func (c *ExtendUnread) client() *row { return rowOf(c) }

// Kind implements Request.
func (m *ExtendUnreadLeases) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *UnreadExtended) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *ExtendUnreadLeases) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Slice(c, &m.Deliveries, wire.Uint[uint64])
	c.Duration(&m.Extension)
}

// Code implements wire.Coder.
func (m *UnreadExtended) Code(c *wire.Codec) { wire.Slice(c, &m.Deliveries, wire.Uint[uint64]) }
