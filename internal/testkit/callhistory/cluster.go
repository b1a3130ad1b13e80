package callhistory

import (
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Decoder returns the messages of a batch.
type Decoder func(batch.View) ([]batch.Message, error)

// Cluster states what the checker may assume about the recorded cluster. Its durations are lower bounds on the
// history's clock, and 0 if none is known.
type Cluster interface {
	// Now is the history's clock. It must not go back.
	Now() checker.Moment
	// Decode is a [Decoder]. The history omits the messages of a batch for which it fails.
	Decode(v batch.View) ([]batch.Message, error)
	// Tag returns the attribute by which the filters of the load select, or "".
	Tag(m *batch.Message) string

	// KeyHash returns a topic's hash, if that is known and the topic never grows: a key then determines its partition.
	KeyHash(topic string) (hash model.KeyHash, isFixed bool)
	// RetentionIsFixed reports whether MinRetention assumes that a topic's retention never changes.
	RetentionIsFixed() bool
	// MinRetention is how long a new topic keeps each message. It is called once per request.
	MinRetention(topic *call.CreateTopic) checker.Moment
	// Compacts reports whether a new topic may be compacted at some time.
	Compacts(topic string) bool
	// MinDelay is how long a nack's delay or a detached lease lasts.
	MinDelay(requested time.Duration) checker.Moment
	// Subscription returns the guarantees of a new subscription.
	Subscription(settings *model.SubscriptionSettings) Guarantees
}

// Guarantees are the properties of a subscription that depend on the cluster's clocks and version, or on its load.
type Guarantees struct {
	// MinLease is how long a lease lasts, and MinUnused how long the subscription must be unused to expire.
	MinLease, MinUnused checker.Moment
	// Tag is that of the messages that pass the filter. It is empty if the filter does not select by tag.
	Tag string
	// IsolatesLastAttempt is true if a message that was never nacked has its last attempt alone.
	IsolatesLastAttempt bool
	// Redriven is true if the load may republish the subscription's dead letters.
	Redriven bool
}
