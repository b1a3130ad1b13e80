package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxUnreadDeliveries bounds the deliveries of one ExtendUnread. A member never holds more messages.
const MaxUnreadDeliveries = 10_000

// ExtendUnread renews the detached leases that a stream has sent, and that its client has not extended. It never
// shortens a lease, and a new coordinator leader may not know of it.
//
// A lease is renewed up to the stream's own deadline, or for a minute if the client extends leases on receipt. It is
// renewed for longer while the client still works on earlier messages, and has not answered this delivery or a later
// one. A frozen client's messages therefore expire, and so does one that a client has read and left to expire.
type ExtendUnread struct {
	Subscription string
	Member       model.MemberID // its session is renewed, if it has one
	Deliveries   []uint64
	Extension    time.Duration // from now; 0 renews nothing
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
	Deliveries []uint64 // those that still have a lease without an extension, in ascending order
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
