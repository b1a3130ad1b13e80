package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// With exactly-once delivery, the response to an ack, a nack or an extension lists the messages for which it failed.
// A lease.Ledger tells a repeated request from one whose lease had ended.

// exactlyOnceSetting is the subscription's setting as of a catalog version. Lease entries carry its changes, so it
// applies from the next delivery on.
type exactlyOnceSetting struct {
	on      bool
	changed uint64 // 0: it was never on
}

// exactlyOnce is a subscription's replicated state for exactly-once delivery.
type exactlyOnce struct {
	exactlyOnceSetting
	hasConfirmed bool // a pull has had lease.Policy.Confirmed
	ledger       lease.Ledger
}

func (e *exactlyOnce) needsLedger() bool { return e.on || e.hasConfirmed }

// exactlyOnceChange returns the setting if the state does not have it yet, and otherwise the zero value.
func (d *sharedDelivery) exactlyOnceChange(h group.Host) exactlyOnceSetting {
	def, ok := h.Catalog().SubscriptionByID(d.st.id)
	if !ok || (def.Settings.ExactlyOnce == model.On) == d.st.exactlyOnce.on {
		return exactlyOnceSetting{}
	}
	return exactlyOnceSetting{on: !d.st.exactlyOnce.on, changed: def.Changed}
}

// checkConsumer repeats the gateway's check, whose catalog may lag.
func (d *sharedDelivery) checkConsumer(h group.Host, isSupported bool) *model.Error {
	d.m.terms(h, d.st.id) // it refreshes the settings
	return call.CheckExactlyOnce(d.st.ref, &d.ls.settings, isSupported)
}

// update does not let a leader whose catalog lags end the guarantee.
func (e *exactlyOnce) update(setting exactlyOnceSetting) {
	if !setting.on && setting.changed <= e.changed {
		return
	}
	if setting.on != e.on && !e.hasConfirmed {
		e.ledger = lease.Ledger{}
	}
	e.exactlyOnceSetting = setting
}

func (e *exactlyOnce) outcomeOf(r *returned) lease.Outcome {
	return e.ledger.Outcome(r.delivery, r.partition, r.offset)
}

// ackExactlyOnce passes the messages whose named leases last to apply, and returns what it cannot confirm.
func (s *subscription) ackExactlyOnce(
	item ackItem, leases []ackedLease, apply func(ackItem) *model.Error,
) (refused []call.RefusedLease) {
	part := &s.partitions[item.partition]
	var current []returned
	item.ahead = nil
	for _, l := range leases {
		for o := l.from; o < l.to; o++ {
			r := returned{partition: l.partition, offset: o, delivery: l.delivery}
			held := part.leases.Find(o)
			switch {
			case held.State.HasLease() && held.Delivery == l.delivery:
				item.ahead.addOne(o)
				current = append(current, r)
			case !part.isAcked(o) || s.exactlyOnce.outcomeOf(&r) != lease.NotEnded:
				refused = append(refused, r.refusal(call.RefusedEnded))
			}
		}
	}
	_ = apply(item) // it can only be throttled, which leaves messages unacknowledged
	for _, r := range current {
		if part.isAcked(r.offset) {
			continue
		}
		why := call.RefusedThrottled
		if part.leases.Find(r.offset).State == lease.Held {
			why = call.RefusedUnordered
		}
		refused = append(refused, r.refusal(why))
	}
	return refused
}

// confirmsNack reports whether a nack that was just applied with the given outcome, or an earlier try of it, has
// ended its lease. After its own ack, a nack is no error either.
func (s *subscription) confirmsNack(r *returned, err *model.Error) bool {
	known := s.exactlyOnce.outcomeOf(r)
	if known == lease.Settled {
		return true
	}
	if known == lease.Lost || err != nil {
		return false
	}
	return !s.partitions[r.partition].isAcked(r.offset) || known == lease.NotEnded
}

// confirmsExtension reports whether the extension of a lease that is not out is no error. That is so if it has crossed
// its consumer's own ack or nack. Python's library would otherwise finish the message twice, and then run two messages
// of its key at once.
func (s *subscription) confirmsExtension(r *returned, err *model.Error) bool {
	known := s.exactlyOnce.outcomeOf(r)
	return known == lease.Settled || (known == lease.NotEnded && err == nil)
}

// checkNotSettledByOthers refuses a nack or an extension of an acked message if its lease had expired before. A share
// consumer would otherwise be told that its reject or its renewal has taken effect.
func (s *subscription) checkNotSettledByOthers(r *returned) *model.Error {
	if !s.exactlyOnce.hasConfirmed || s.exactlyOnce.on { // the latter lists such messages instead
		return nil
	}
	if s.exactlyOnce.outcomeOf(r) != lease.Lost || !s.partitions[r.partition].isAcked(r.offset) {
		return nil
	}
	return s.overtaken(r.partition, r.offset, r.generation)
}

func (r *returned) refusal(why call.Refusal) call.RefusedLease {
	at := call.PartitionOffset{Partition: r.partition, Offset: r.offset}
	return call.RefusedLease{PartitionOffset: at, Delivery: r.delivery, Why: why}
}

func codeExactlyOnceSetting(c *wire.Codec, s *exactlyOnceSetting) {
	c.Bool(&s.on)
	wire.Uint(c, &s.changed)
}

func (e *exactlyOnce) code(c *wire.Codec) {
	codeExactlyOnceSetting(c, &e.exactlyOnceSetting)
	e.ledger.Code(c, &e.hasConfirmed)
}
