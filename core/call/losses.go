package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the counts of messages that no consumer has handled.

// AnnounceLogStart tells a coordinator that a partition's messages below Start are deleted. The response is a *Done,
// once the losses of its subscriptions and consumer groups are recorded.
type AnnounceLogStart struct {
	Topic      model.TopicID
	Partition  model.Partition
	Start      model.Offset
	MapVersion uint64 // of the sender's catalog
}

// Kind implements Request.
func (m *AnnounceLogStart) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *AnnounceLogStart) Code(c *wire.Codec) {
	wire.Uint(c, &m.Topic)
	wire.Uint(c, &m.Partition)
	wire.Uint(c, &m.Start)
	wire.Uint(c, &m.MapVersion)
}

// LostMessages describes the messages that retention deleted before they were acknowledged or committed.
type LostMessages struct {
	Count uint64 // it can start again at 0 after a restore or a recovery
	// AtMost says that Count may include offsets that had no message for the reader, or that a consumer had received.
	AtMost  bool
	LastAgo time.Duration
}

// Unhandled counts the messages that a subscription is done with although no consumer has acknowledged them, beyond
// those in Health.
type Unhandled struct {
	Known           bool // the cluster version has these counts
	Losses          LostMessages
	DiscardedBySkip uint64
}

// Deleted is what a coordinator knows of a partition's deleted messages from the cursor on.
type Deleted struct {
	End   model.Offset // the log start, if it is above the cursor; otherwise 0
	Acked uint64       // messages of PartitionHealth.AckedAhead that lie below End
}

// Backlog returns how many of a partition's stored messages are unacknowledged, and whether that is only an upper
// bound because it is unknown which of the acknowledged ones are still stored.
func (p *SubscriptionPartition) Backlog() (count uint64, atMost bool) {
	acked := p.Health.AckedAhead - min(p.Deleted.Acked, p.Health.AckedAhead)
	if acked == 0 {
		return p.Lag, false
	}
	// Lag leaves out the deleted offsets and the gaps, any of which may be among the acknowledged ones.
	from := max(p.Cursor, p.Deleted.End)
	offsets := uint64(p.HighWatermark - min(from, p.HighWatermark))
	notStored := offsets - min(p.Lag, offsets)
	acked -= min(notStored, acked)
	return p.Lag - min(acked, p.Lag), notStored > 0
}

// Backlog returns how many stored messages are unacknowledged, in flight or not, and whether that is only an upper
// bound. It is unknown while a partition is unavailable.
func (r *GetSubscriptionResult) Backlog() (count uint64, atMost, known bool) {
	// Only the facts of a diagnosis say what is acknowledged beyond the cursors.
	atMost = r.MayOvercount || !r.Description.Health.Known()
	for i := range r.Partitions {
		if r.Partitions[i].Err != nil {
			return 0, false, false
		}
		n, isBound := r.Partitions[i].Backlog()
		count += n
		atMost = atMost || isBound
	}
	return count, atMost && count > 0, true
}

const countingLosses = "counting lost messages"

func codeLosses(c *wire.Codec, v *LostMessages) {
	wire.Uint(c, &v.Count)
	c.Bool(&v.AtMost)
	c.Duration(&v.LastAgo)
}

func unhandledField() tagged.Field[any] {
	code := func(c *wire.Codec, v *Unhandled) {
		c.Bool(&v.Known)
		codeLosses(c, &v.Losses)
		wire.Uint(c, &v.DiscardedBySkip)
	}
	return tagged.Value(40, countingLosses, compat.V7, from(func(m *Description) *Unhandled { return &m.Unhandled }), code)
}

func deletedField() tagged.Field[any] {
	cursors := from(func(m *Description) []CursorState { return m.Cursors })
	code := func(c *wire.Codec, v *Deleted) {
		wire.Uint(c, &v.End)
		wire.Uint(c, &v.Acked)
	}
	return tagged.Each(41, countingLosses, compat.V7, cursors, func(s *CursorState) *Deleted { return &s.Deleted }, code)
}

func groupLossesField() tagged.Field[any] {
	losses := from(func(d *GroupDescription) *LostMessages { return &d.Losses })
	return tagged.Value(40, countingLosses, compat.V7, losses, codeLosses)
}
