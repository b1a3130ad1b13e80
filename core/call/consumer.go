package call

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Consumer is the kind of consumer that makes a pull. It decides how a shared subscription treats the pull's leases.
// The numbers are stored.
type Consumer uint8

// All but the first need Detached.
const (
	// ConsumerNative has a session, which it keeps alive. With Detached, this value says that the kind is not stated.
	ConsumerNative Consumer = iota
	// ConsumerPush has no sequence numbers, and drops a key's later messages after a nack.
	ConsumerPush
	// ConsumerDetached is the same with sequence numbers.
	ConsumerDetached
	// ConsumerPubSubPull is Buffered, and has no sequence numbers.
	ConsumerPubSubPull
	// ConsumerPubSubStream is Buffered, and has sequence numbers.
	ConsumerPubSubStream
	// ConsumerShare is a Kafka share consumer. It is Buffered and has no sequence numbers, but its member holds the
	// messages, and keeps its session while it has any. It can pull several scopes at once.
	ConsumerShare
)

// DecodeConsumer returns the kind that a request or a log entry states. If it states none, as before cluster
// version 7, the kind follows from its other fields.
func DecodeConsumer(stated Consumer, isDetached bool, sequence uint64, b Buffered) Consumer {
	switch {
	case stated != ConsumerNative || !isDetached:
		return stated
	case sequence == 0 && b.Stream != 0:
		return ConsumerShare
	case sequence == 0 && b.On:
		return ConsumerPubSubPull
	case sequence == 0:
		return ConsumerPush
	case b.On:
		return ConsumerPubSubStream
	}
	return ConsumerDetached
}

// ConsumerKind returns the kind that a pull's Grant and Deliver state.
func (c *Pull) ConsumerKind() Consumer {
	return DecodeConsumer(c.Consumer, c.Detached != nil, c.PullSequence, c.Buffered)
}

// CheckConsumer refuses a pull whose other fields do not fit the kind that it states.
func CheckConsumer(c *Pull) *model.Error {
	if c.Buffered != (Buffered{}) && (!c.Buffered.On || c.Detached == nil) {
		return model.Invalid("buffered", "must be on, and requires detached leases")
	}
	k := c.Consumer
	isBuffered := k == ConsumerPubSubPull || k == ConsumerPubSubStream || k == ConsumerShare
	hasSequence := k == ConsumerDetached || k == ConsumerPubSubStream
	fits := c.Detached != nil && c.Buffered.On == isBuffered && (c.PullSequence != 0) == hasSequence
	if k > ConsumerShare || (k != ConsumerNative && !fits) {
		return model.Invalid("consumer", "kind %d is unknown, or does not fit detached, buffered and pull_sequence", k)
	}
	return nil
}

// CodeConsumer is the layout of Consumer in calls, commands and snapshots.
func CodeConsumer(c *wire.Codec, k *Consumer) {
	wire.Uint(c, k)
	if c.Decoding && *k > ConsumerShare {
		c.Fail(fmt.Errorf("consumer kind %d %w", *k, wire.ErrNewer))
	}
}

func consumerField[T any](tag uint32, field func(*T) *Consumer) tagged.Field[any] {
	return tagged.Value(tag, "a pull that states its consumer", compat.V7, from(field), CodeConsumer)
}
