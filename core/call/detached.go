package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/wire"
)

// Detached makes the leases of a shared-mode pull independent of the member's session, for
// consumers that send no heartbeats.
//
//   - A lease ends only by an ack, a nack, a seek or its deadline, and any caller can extend it.
//   - After a lease expires, the message waits for the backoff, as after a nack.
//   - A pull without a sequence number holds its messages and keys by itself, so unrelated
//     callers can use one member name in turn. ConsumerShare is the exception.
//   - With key order, an ack takes effect once the earlier messages of its key are acked. If
//     one of them is redelivered instead, so is the acked message.
type Detached struct {
	Lease time.Duration // replaces the subscription's ack deadline
	// MaxInFlightBytes stops delivery while the member holds this many bytes; 0 means no limit.
	// A coordinator leader counts only the messages that it delivered.
	MaxInFlightBytes uint64
}

func (d *Detached) code(c *wire.Codec) {
	c.Duration(&d.Lease)
	wire.Uint(c, &d.MaxInFlightBytes)
}

// Kind implements Request.
func (m *Grant) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *Deliver) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *NackCursors) Kind() Kind { return kindOf(m) }
