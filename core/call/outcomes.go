package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the facts of a diagnosis about outcomes and progress.

const judgingOutcomes = "measuring the outcomes of deliveries"

// OutcomeWindow is the time that Outcomes cover.
const OutcomeWindow = LongWindow

// OutcomeCounts says how deliveries have ended.
type OutcomeCounts struct {
	Succeeded uint64
	// Failed has only the first Repeated failures of each message, so that one which is retried often is no large share.
	Failed  uint64
	GivenUp uint64 // failures after which the message is dead-lettered or dropped
}

// Outcomes are those of the last OutcomeWindow, as far as this leader knows. Half a minute lies between Earlier and
// Latest, so a short burst is never in both.
type Outcomes struct {
	All     OutcomeCounts
	Earlier OutcomeCounts // the same as Latest, but ending AlarmAfter ago
	Latest  OutcomeCounts // in the last 30 to 40 seconds
}

// Handlers is what a member says about its handlers.
type Handlers struct {
	Reported bool
	// Messages is the number of unsettled messages in the call that has been running longest; 0: none is running.
	Messages uint32
	First    PartitionOffset // of those messages
	For      time.Duration
}

// MemberHealth describes the work of one member.
type MemberHealth struct {
	Outcomes Outcomes
	Handlers Handlers // as of its last heartbeat
	// UnfinishedFor is how long it has been holding messages without an ack or a nack. Pauses do not count.
	UnfinishedFor time.Duration
	Error         string // of its last failure; only for callers who may consume
	// IsBreakerOpen says that the circuit breaker is open for this member alone, and that the member still fails.
	IsBreakerOpen bool
}

// PartitionProgress says how long a partition's work has not advanced. Neither time includes pauses, or the delay
// after the first failure of the message at the cursor.
type PartitionProgress struct {
	// StoppedFor is the time since a message succeeded or the cursor moved, even if none has been waiting.
	StoppedFor time.Duration
	// RetriedFor is the time since the message at the cursor first came back, or 0.
	RetriedFor time.Duration
	// FailsAlone says that PartitionHealth.Failed keeps failing on a consumer on which other messages succeed,
	// and that no other message keeps failing.
	FailsAlone bool
	Long       Advance // only 0.7.0 sets it, and nothing reads it
	Trend      Advance // up to now, for at most LongWindow
	// JobTime is the part of the oldest message's age that is probably due to a job, and not to a wait for a handler.
	JobTime time.Duration
}

// Ready tells a partition's messages that could be handled now from those in a backoff.
type Ready struct {
	Known bool // the cluster version has these facts
	// Untried is the first unacknowledged offset that has never come back, and that may match the filter.
	Untried model.Offset
	// IsUnmatched says that there is no consumer, and that the search for a match of the filter has found none.
	IsUnmatched bool
	Retrying    uint64        // unacknowledged messages that have come back
	DueFor      time.Duration // the longest time that one of them has waited after its backoff
}

// Waited returns how long the oldest message that could be handled now has been there.
func (p *SubscriptionPartition) Waited(now model.Wall) time.Duration {
	since := p.OldestTime
	if p.Ready.Known {
		since = p.UntriedTime
	}
	if since == 0 {
		return p.Ready.DueFor
	}
	return max(p.Ready.DueFor, time.Duration(now-since))
}

// Advance counts the offsets that were handled during a window. It is zero until the leader has measured long enough.
type Advance struct {
	Window time.Duration
	Count  uint64
}

// PublishWindow returns the time over which the rate of publishes is measured, for a backlog of some age. It grows with
// that, so it covers producers that publish in batches, but never the burst that has started the backlog.
func PublishWindow(shortest, age time.Duration) time.Duration {
	return max(shortest, min(age/2, LongWindow))
}

func codeOutcomes(c *wire.Codec, v *Outcomes) {
	for _, counts := range []*OutcomeCounts{&v.All, &v.Earlier, &v.Latest} {
		wire.Uint(c, &counts.Succeeded)
		wire.Uint(c, &counts.Failed)
		wire.Uint(c, &counts.GivenUp)
	}
}

func codeHandlers(c *wire.Codec, v *Handlers) {
	c.Bool(&v.Reported)
	wire.Uint(c, &v.Messages)
	codePartitionOffset(c, &v.First)
	c.Duration(&v.For)
}

func codeMemberHealth(c *wire.Codec, v *MemberHealth) {
	codeOutcomes(c, &v.Outcomes)
	codeHandlers(c, &v.Handlers)
	c.Duration(&v.UnfinishedFor)
	wire.String(c, &v.Error)
}

func codePartitionProgress(c *wire.Codec, v *PartitionProgress) {
	c.Duration(&v.StoppedFor)
	c.Duration(&v.RetriedFor)
	c.Bool(&v.FailsAlone)
	codeAdvance(c, &v.Long)
	codeAdvance(c, &v.Trend)
	c.Duration(&v.JobTime)
}

func codeAdvance(c *wire.Codec, v *Advance) {
	c.Duration(&v.Window)
	wire.Uint(c, &v.Count)
}

func codeReady(c *wire.Codec, v *Ready) {
	c.Bool(&v.Known)
	wire.Uint(c, &v.Untried)
	c.Bool(&v.IsUnmatched)
	wire.Uint(c, &v.Retrying)
	c.Duration(&v.DueFor)
}
