package state

import (
	"iter"
	"maps"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file is the read access to the state. A result is valid until the next entry is applied, and a slice must not be
// changed.

// Clock returns the log's time.
func (s *State) Clock() logtime.Clock { return s.clock }

// Dropped returns the newest version of the catalog by which a subscription was dropped.
func (s *State) Dropped() uint64 { return s.dropped }

// Len returns the number of subscriptions.
func (s *State) Len() int { return len(s.subscriptions) }

// Subscription returns a subscription, or nil.
func (s *State) Subscription(id model.SubscriptionID) *Subscription { return s.subscriptions[id] }

// All yields the subscriptions in no order.
func (s *State) All() iter.Seq[*Subscription] {
	return maps.Values(s.subscriptions) // order: the caller must not depend on it
}

// ID returns the subscription's ID.
func (s *Subscription) ID() model.SubscriptionID { return s.id }

// Ref returns its name, as topic/subscription.
func (s *Subscription) Ref() string { return s.ref }

// Topic returns the ID of its topic.
func (s *Subscription) Topic() model.TopicID { return s.topic }

// Keyed reports whether shared mode keeps the messages of a key in order.
func (s *Subscription) Keyed() bool { return s.keyed }

// Deliveries returns the number of the latest delivery in shared mode.
func (s *Subscription) Deliveries() uint64 { return s.deliveries }

// Born returns a catalog version that knew the subscription.
func (s *Subscription) Born() uint64 { return s.born }

// Generation returns the current generation, which no fence exceeds.
func (s *Subscription) Generation() model.Generation { return s.generation }

// Joins returns the number of the latest session.
func (s *Subscription) Joins() uint64 { return s.joins }

// Members returns the members, sorted by ID.
func (s *Subscription) Members() []Member { return s.members }

// Partitions returns the partitions, by number.
func (s *Subscription) Partitions() []Partition { return s.partitions }

// Kept returns the snapshots of cursors, sorted by name.
func (s *Subscription) Kept() []Kept { return s.kept }

// Used returns the time of the last use, by the age clock.
func (s *Subscription) Used() model.Wall { return s.used }

// Changed returns the catalog version of the last change of the definition that the state has seen.
func (s *Subscription) Changed() uint64 { return s.changed }

// Ending reports whether the subscription has expired, and waits for its deletion.
func (s *Subscription) Ending() bool { return s.ending }

// Pause returns the operator's pause.
func (s *Subscription) Pause() Pause { return s.pause }

// Breaker returns the state of the circuit breaker.
func (s *Subscription) Breaker() Breaker { return s.count }

// BreakerV7 returns the state of the circuit breaker before cluster version 8.
func (s *Subscription) BreakerV7() *BreakerV7 { return new(s.breaker) }

// ExactlyOnce returns the setting as of the latest lease entry.
func (s *Subscription) ExactlyOnce() ExactlyOnceSetting { return s.exactlyOnce.ExactlyOnceSetting }

// Discards returns the record of exhausted messages that were dropped.
func (s *Subscription) Discards() Discards { return s.discards }

// Losses returns the record of messages that retention deleted before their ack.
func (s *Subscription) Losses() loss.Record { return s.losses }

// DiscardedBySkip returns the number of messages that operators have discarded.
func (s *Subscription) DiscardedBySkip() uint64 { return s.discardedBySkip }

// Partition returns a partition, which must be InRange.
func (s *Subscription) Partition(p model.Partition) *Partition { return &s.partitions[p] }

// ID returns the member's name.
func (mb *Member) ID() model.MemberID { return mb.id }

// Static reports whether the member is expected back under the same name.
func (mb *Member) Static() bool { return mb.static }

// Joined returns the number of its session.
func (mb *Member) Joined() uint64 { return mb.joined }

// Sequence returns the sequence of its last pull that got messages, or 0.
func (mb *Member) Sequence() uint64 { return mb.sequence }

// Delivery returns the delivery of that pull.
func (mb *Member) Delivery() uint64 { return mb.delivery }

// Token returns the token of that delivery.
func (mb *Member) Token() uint64 { return mb.token }

// Stream returns the stream of its last pull; see call.Buffered.
func (mb *Member) Stream() uint64 { return mb.stream }

// Consumer returns the kind of consumer that its last pull has stated.
func (mb *Member) Consumer() call.Consumer { return mb.consumer }

// ExtendsOnReceipt reports whether its Pub/Sub client had shown that before its last pull.
func (mb *Member) ExtendsOnReceipt() bool { return mb.extendsOnReceipt }

// Cursor returns the first offset that is not acked.
func (p *Partition) Cursor() model.Offset { return p.cursor }

// Owner returns the owner in ordered mode, or "".
func (p *Partition) Owner() model.MemberID { return p.owner }

// Fence returns the lowest generation whose acks are accepted.
func (p *Partition) Fence() model.Generation { return p.fence }

// Acked returns the acked ranges ahead of the cursor.
func (p *Partition) Acked() Intervals { return p.acked }

// Failed returns the unacknowledged messages that have failed, in ascending order.
func (p *Partition) Failed() []Failure { return p.failed }

// Nack returns the last numbered nack in ordered mode.
func (p *Partition) Nack() NackNumber { return p.nack }

// Letters returns the producer and the sequences of the dead letters.
func (p *Partition) Letters() Letters { return p.letters }

// Returned returns the number of deliveries that have ended without an ack.
func (p *Partition) Returned() uint64 { return p.returned }

// Leases returns the leases of shared mode.
func (p *Partition) Leases() *lease.View { return &p.leases.View }

// Extension returns the recorded extension of ordered mode. It counts only if the partition is Extended.
func (p *Partition) Extension() Extension { return p.extension }

// LogStart returns the recorded start of the log.
func (p *Partition) LogStart() model.Offset { return p.logStart }

// Move returns a copy of the dead letter that is being written, or nil.
func (p *Partition) Move() *Move {
	if p.letters.move == nil {
		return nil
	}
	return new(*p.letters.move)
}

// Offset returns the message's offset.
func (f *Failure) Offset() model.Offset { return f.offset }

// Attempts returns the number of attempts that it has used.
func (f *Failure) Attempts() uint32 { return f.attempts }

// NotBefore returns the end of its delay by the age clock, or 0.
func (f *Failure) NotBefore() model.Wall { return f.notBefore }

// Cause returns the cause of its last attempt.
func (f *Failure) Cause() Cause { return f.cause }

// Text returns the consumer's error, if that attempt was the last one allowed.
func (f *Failure) Text() string { return f.text }

// Deferred reports whether its last nack asked for a delay without an error.
func (f *Failure) Deferred() bool { return f.deferred }

// SkippedBy returns the principal, with CauseSkipped.
func (f *Failure) SkippedBy() string { return f.skippedBy }

// Saved returns the snapshot of cursors as a backup has it.
func (k *Kept) Saved() call.SavedSnapshot {
	return call.SavedSnapshot{Name: k.name, Created: k.created, Cursors: k.cursors}
}

// UnackedEnd returns the end of the unacked messages below an offset, or 0 if there are none.
func (p *Partition) UnackedEnd(below model.Offset) model.Offset {
	if below <= p.cursor {
		return 0
	}
	if i := p.acked.At(below - 1); i < len(p.acked) && p.acked[i].From < below {
		return p.acked[i].From // acked ranges lie above the cursor, and do not touch
	}
	return below
}

// HasFailures reports whether any unacknowledged message has failed.
func (s *Subscription) HasFailures() bool {
	for i := range s.partitions {
		if len(s.partitions[i].failed) > 0 {
			return true
		}
	}
	return false
}

// AckedAhead counts the acked messages ahead of the cursor.
func (p *Partition) AckedAhead() uint64 { return p.acked.Within(p.cursor, NoEnd) }

// NameOf returns the member of a session, or "" if it has ended or belongs to a single pull.
func (s *Subscription) NameOf(session uint64) model.MemberID {
	if mb := s.Session(session); mb != nil {
		return mb.id
	}
	return ""
}

// FailingFor returns 0 for a failure from before cluster version 6.
func (f *Failure) FailingFor(age model.Wall) time.Duration {
	if f.since == 0 {
		return 0
	}
	return time.Duration(age - f.since)
}

// FailedOffsets returns the offsets of the failed messages.
func (p *Partition) FailedOffsets() (out Intervals) {
	for i := range p.failed {
		out.Push(p.failed[i].offset)
	}
	return out
}

// Open are the parts of a range that are not acked.
func (p *Partition) Open(r call.Range) (out []call.Range) {
	for _, x := range p.acked.Holes(max(r.From, p.cursor), r.To) {
		r.From, r.To = x.From, x.To
		out = append(out, r)
	}
	return out
}

// IsShareConsumer is false for a nil member.
func (mb *Member) IsShareConsumer() bool { return mb != nil && mb.consumer == call.ConsumerShare }
