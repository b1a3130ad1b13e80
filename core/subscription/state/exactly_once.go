package state

import (
	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// With exactly-once delivery, the response to an ack, a nack or an extension lists the messages for which it failed.
// A lease.Ledger tells a repeated request from one whose lease had ended.

// ExactlyOnceSetting is the subscription's setting as of a catalog version. Lease entries carry its changes, so it
// applies from the next delivery on.
type ExactlyOnceSetting struct {
	On      bool
	Changed uint64 // 0: it was never on
}

// exactlyOnce is a subscription's replicated state for exactly-once delivery.
type exactlyOnce struct {
	ExactlyOnceSetting
	hasConfirmed bool // a pull has had lease.Policy.Confirmed
	ledger       lease.Ledger
}

func (e *exactlyOnce) needsLedger() bool { return e.On || e.hasConfirmed }

// update does not let a leader whose catalog lags end the guarantee.
func (e *exactlyOnce) update(setting ExactlyOnceSetting) {
	if !setting.On && setting.Changed <= e.Changed {
		return
	}
	if setting.On != e.On && !e.hasConfirmed {
		e.ledger = lease.Ledger{}
	}
	e.ExactlyOnceSetting = setting
}

func (e *exactlyOnce) outcomeOf(r *Returned) lease.Outcome {
	return e.ledger.Outcome(r.Delivery, r.Partition, r.Offset)
}

// ackExactlyOnce passes the messages whose named leases last to apply, and returns what it cannot confirm.
func (s *Subscription) ackExactlyOnce(
	item AckItem, leases []AckedLease, apply func(AckItem) *model.Error,
) (refused []call.RefusedLease) {
	part := &s.partitions[item.Partition]
	var current []Returned
	item.Ahead = nil
	for _, l := range leases {
		for o := l.From; o < l.To; o++ {
			r := Returned{Partition: l.Partition, Offset: o, Delivery: l.Delivery}
			held := part.leases.Find(o)
			switch {
			case held.State.HasLease() && held.Delivery == l.Delivery:
				item.Ahead.AddOne(o)
				current = append(current, r)
			case !part.IsAcked(o) || s.exactlyOnce.outcomeOf(&r) != lease.NotEnded:
				refused = append(refused, r.Refusal(call.RefusedEnded))
			}
		}
	}
	// The loop below finds the messages that a throttled ack has left unacknowledged.
	err := apply(item)
	assert.That(err == nil || err.Reason == model.ReasonThrottled, "only the limit of ranges refuses an accepted ack")
	for _, r := range current {
		if part.IsAcked(r.Offset) {
			continue
		}
		why := call.RefusedThrottled
		if part.leases.Find(r.Offset).State == lease.Held {
			why = call.RefusedUnordered
		}
		refused = append(refused, r.Refusal(why))
	}
	return refused
}

// ConfirmsNack reports whether a nack that was just applied with the given outcome, or an earlier try of it, has
// ended its lease. After its own ack, a nack is no error either.
func (s *Subscription) ConfirmsNack(r *Returned, err *model.Error) bool {
	known := s.exactlyOnce.outcomeOf(r)
	if known == lease.Settled {
		return true
	}
	if known == lease.Lost || err != nil {
		return false
	}
	return !s.partitions[r.Partition].IsAcked(r.Offset) || known == lease.NotEnded
}

// ConfirmsExtension reports whether the extension of a lease that is not out is no error. That is so if it has crossed
// its consumer's own ack or nack. Python's library would otherwise finish the message twice, and then run two messages
// of its key at once.
func (s *Subscription) ConfirmsExtension(r *Returned, err *model.Error) bool {
	known := s.exactlyOnce.outcomeOf(r)
	return known == lease.Settled || (known == lease.NotEnded && err == nil)
}

// CheckNotSettledByOthers refuses a nack or an extension of an acked message if its lease had expired before. A share
// consumer would otherwise be told that its reject or its renewal has taken effect.
func (s *Subscription) CheckNotSettledByOthers(r *Returned) *model.Error {
	if !s.exactlyOnce.hasConfirmed || s.exactlyOnce.On { // the latter lists such messages instead
		return nil
	}
	if s.exactlyOnce.outcomeOf(r) != lease.Lost || !s.partitions[r.Partition].IsAcked(r.Offset) {
		return nil
	}
	return s.Overtaken(r.Partition, r.Offset, r.Generation)
}

// Refusal returns the item that tells a consumer why its request has failed for this message.
func (r *Returned) Refusal(why call.Refusal) call.RefusedLease {
	at := call.PartitionOffset{Partition: r.Partition, Offset: r.Offset}
	return call.RefusedLease{PartitionOffset: at, Delivery: r.Delivery, Why: why}
}

func codeExactlyOnceSetting(c *wire.Codec, s *ExactlyOnceSetting) {
	c.Bool(&s.On)
	wire.Uint(c, &s.Changed)
}

func (e *exactlyOnce) code(c *wire.Codec) {
	codeExactlyOnceSetting(c, &e.ExactlyOnceSetting)
	e.ledger.Code(c, &e.hasConfirmed)
}
