package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Buffered describes a consumer with detached leases that handles every message it has received, as
// Google's Pub/Sub libraries do. Unlike a native client, it does not drop a key's later messages after a nack.
//
//   - When a message comes back, the leases of its key's later messages last until they are acked, nacked or
//     expire. Until then no other session gets the key. They are redelivered afterwards, without using an attempt.
//   - With key order, an ack that names an ended lease counts if the message need not follow another one,
//     and has not been delivered since.
type Buffered struct {
	On bool
	// Stream identifies the connection of a member that can reconnect; 0: it cannot. Such a member's session lasts
	// while it has leases. The responses of an earlier stream may be lost, so a later one continues a key only after
	// those leases have ended. Without a sequence number or a stated kind, a stream means ConsumerShare.
	Stream uint64
	// OnePerKey holds a key's next message back until this lease has ended, for a consumer that can reorder messages.
	OnePerKey bool
}

// CodeBuffered is the layout of Buffered in calls and commands.
func CodeBuffered(c *wire.Codec, b *Buffered) {
	c.Bool(&b.On)
	wire.Uint(c, &b.Stream)
	c.Bool(&b.OnePerKey)
}

// ChangeLeases is ExtendLease, or Nack if Extension is 0, with a result for each message. It is for
// subscriptions with exactly-once delivery, and is safe to repeat.
type ChangeLeases ExtendLease

func (c *ChangeLeases) client() *row { return rowOf(c) }

// Refusal says why an ack, nack or extension of a message is not confirmed. The numbers are part of the protocol.
type Refusal uint8

// After RefusedEnded, repeating the request cannot succeed. After the others it can.
const (
	RefusedEnded     Refusal = iota + 1 // the lease has ended, or the message must follow an earlier one again
	RefusedUnordered                    // an earlier message of the key is not acked yet
	RefusedThrottled                    // the partition is at its limit of acked ranges
)

// RefusedLease is a delivery of a message that a request has named in vain. The request is confirmed for the
// messages that are not listed, unless their partition has failed.
type RefusedLease struct {
	PartitionOffset
	Delivery uint64
	Why      Refusal
}

func ackedFields() tagged.Fields[any] {
	refused := from(func(m *Acked) *[]RefusedLease { return &m.Refused })
	code := func(c *wire.Codec, leases *[]RefusedLease) {
		wire.Slice(c, leases, func(c *wire.Codec, l *RefusedLease) {
			wire.Uint(c, &l.Partition)
			wire.Uint(c, &l.Offset)
			wire.Uint(c, &l.Delivery)
			wire.Uint(c, &l.Why)
		})
	}
	return tagged.Of(tagged.List(1, "exactly-once delivery", compat.V6, refused, code))
}

// CheckExactlyOnce refuses a consumer that cannot keep a subscription's exactly-once delivery.
func CheckExactlyOnce(ref string, settings *model.SubscriptionSettings, isSupported bool) *model.Error {
	if isSupported || settings.ExactlyOnce != model.On {
		return nil
	}
	return model.Errorf(model.FailedPrecondition, "subscription %s has exactly-once delivery, which only clients "+
		"of the Pub/Sub API support; use another subscription, or clear enable_exactly_once_delivery", ref)
}
