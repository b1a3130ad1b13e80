package subscription

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// With exactly-once delivery, the response to an ack, a nack or an extension lists the messages for which it failed.
// An ack of a message that is already acked is either a retry, which must succeed, or comes from a consumer whose lease
// had ended, and must fail. The state tells them apart by the leases that ended without an ack, which are rare.

// maxEndedLeases bounds the ranges in exactlyOnce.ended.
const maxEndedLeases = 4096

// exactlyOnceSetting is the subscription's setting as of a catalog version. Lease entries carry its changes, so it
// applies from the next delivery on.
type exactlyOnceSetting struct {
	on      bool
	changed uint64 // 0: it was never on
}

// exactlyOnce is a subscription's replicated state for exactly-once delivery.
type exactlyOnce struct {
	exactlyOnceSetting
	// ended is sorted by compareEnded. Ranges that could be joined are, so it does not depend on how runs are split.
	ended []endedLease
	// forgotten is the last delivery that was dropped from ended. Any lease up to it may have ended.
	forgotten uint64
	// isShared says that a share consumer has pulled. Its acks need ended too, whatever the setting.
	isShared bool
}

// endedLease is a range of one delivery that ended without an ack.
type endedLease struct {
	delivery  uint64
	partition model.Partition
	interval
	// settled says that its own consumer has nacked the message, or has acked it without effect.
	settled bool
}

func compareEnded(a, b endedLease) int {
	return cmp.Or(cmp.Compare(a.delivery, b.delivery), cmp.Compare(a.partition, b.partition), cmp.Compare(a.from, b.from))
}

func (l *endedLease) continuesWith(next *endedLease) bool {
	return l.delivery == next.delivery && l.partition == next.partition && l.to == next.from &&
		l.settled == next.settled
}

// exactlyOnceChange returns the setting if the state does not have it yet, and otherwise the zero value.
func (d *sharedDelivery) exactlyOnceChange(h host.Group) exactlyOnceSetting {
	def, ok := h.Catalog().SubscriptionByID(d.st.id)
	if !ok || (def.Settings.ExactlyOnce == model.On) == d.st.exactlyOnce.on {
		return exactlyOnceSetting{}
	}
	return exactlyOnceSetting{on: !d.st.exactlyOnce.on, changed: def.Changed}
}

// checkConsumer repeats the gateway's check, whose catalog may lag.
func (d *sharedDelivery) checkConsumer(h host.Group, isSupported bool) *model.Error {
	d.m.terms(h, d.st.id) // it refreshes the settings
	return call.CheckExactlyOnce(d.st.ref, &d.ls.settings, isSupported)
}

// update does not let a leader whose catalog lags end the guarantee.
func (e *exactlyOnce) update(setting exactlyOnceSetting) {
	if !setting.on && setting.changed <= e.changed {
		return
	}
	if setting.on != e.on && !e.isShared {
		e.ended, e.forgotten = nil, 0
	}
	e.exactlyOnceSetting = setting
}

// record adds a lease that has ended. The command must call trim after its last one.
func (e *exactlyOnce) record(l endedLease) {
	if !(e.on || e.isShared) || l.delivery <= e.forgotten {
		return
	}
	i, _ := slices.BinarySearchFunc(e.ended, l, compareEnded)
	from, to := i, i
	if i > 0 && e.ended[i-1].continuesWith(&l) {
		l.from, from = e.ended[i-1].from, i-1
	}
	if i < len(e.ended) && l.continuesWith(&e.ended[i]) {
		l.to, to = e.ended[i].to, i+1
	}
	e.ended = slices.Replace(e.ended, from, to, l)
}

// trim forgets the oldest deliveries beyond the limit.
func (e *exactlyOnce) trim() {
	if excess := len(e.ended) - maxEndedLeases; excess > 0 {
		e.forgotten = e.ended[excess-1].delivery
		e.ended = slices.DeleteFunc(e.ended, func(l endedLease) bool { return l.delivery <= e.forgotten })
	}
}

// find returns the record of a lease, or nil.
func (e *exactlyOnce) find(r *returned) *endedLease {
	next := endedLease{delivery: r.delivery, partition: r.partition, interval: interval{from: r.offset + 1}}
	i, _ := slices.BinarySearchFunc(e.ended, next, compareEnded)
	if i == 0 {
		return nil
	}
	if l := &e.ended[i-1]; l.delivery == r.delivery && l.partition == r.partition && r.offset < l.to {
		return l
	}
	return nil
}

// wasAckedBy reports whether a delivery is known to be the last one of a message that is acked.
func (e *exactlyOnce) wasAckedBy(r *returned) bool {
	return r.delivery > e.forgotten && e.find(r) == nil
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
			i, isTracked := part.slotAt(o)
			switch {
			case isTracked && part.slots[i].out() && part.slots[i].delivery == l.delivery:
				item.ahead.addOne(o)
				current = append(current, r)
			case !part.isAcked(o) || !s.exactlyOnce.wasAckedBy(&r):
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
		if i, ok := part.slotAt(r.offset); ok && part.slots[i].ack == ackHeld {
			why = call.RefusedUnordered
		}
		refused = append(refused, r.refusal(why))
	}
	return refused
}

// confirmsNack reports whether a nack that was just applied with the given outcome, or an earlier try of it, has
// ended its lease. After its own ack, a nack is no error either.
func (s *subscription) confirmsNack(r *returned, err *model.Error) bool {
	if l := s.exactlyOnce.find(r); l != nil {
		return l.settled
	}
	if err != nil {
		return false
	}
	return !s.partitions[r.partition].isAcked(r.offset) || s.exactlyOnce.wasAckedBy(r)
}

// confirmsExtension reports whether the extension of a lease that is not out is no error. That is so if it has crossed
// its consumer's own ack or nack. Python's library would otherwise finish the message twice, and then run two messages
// of its key at once.
func (s *subscription) confirmsExtension(r *returned, err *model.Error) bool {
	if l := s.exactlyOnce.find(r); l != nil {
		return l.settled
	}
	return err == nil && s.exactlyOnce.wasAckedBy(r)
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
	wire.Uint(c, &e.forgotten)
	c.Bool(&e.isShared)
	wire.Slice(c, &e.ended, func(c *wire.Codec, l *endedLease) {
		wire.Uint(c, &l.delivery)
		wire.Uint(c, &l.partition)
		wire.Uint(c, &l.from)
		wire.Uint(c, &l.to)
		c.Bool(&l.settled)
	})
}
