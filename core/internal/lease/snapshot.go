package lease

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A coordinator's snapshot has a table in up to three parts, one for each format that added to it. Every part lists
// single messages, so the bytes do not depend on the runs. A decoded table has one run for each message.

// Code codes the part that every format has.
func (t *Table) Code(c *wire.Codec) {
	var messages []run[slot]
	if !c.Decoding {
		messages = t.singleRuns()
	}
	var previous model.Offset
	wire.Slice(c, &messages, func(c *wire.Codec, r *run[slot]) {
		gap := r.From - previous
		wire.Uint(c, &gap)
		previous += gap
		wire.Uint(c, &r.value.session)
		wire.Uint(c, &r.value.delivery)
		wire.Uint(c, &r.value.key)
		if !c.Decoding {
			return
		}
		r.Range = single(previous)
		if r.value.session != 0 {
			r.value.state = Leased
		}
	})
	if c.Decoding {
		t.slots = runs[slot]{items: messages, messages: uint64(len(messages))}
	}
}

func (t *Table) singleRuns() []run[slot] {
	if t.Len() == len(t.slots.items) {
		return t.slots.items
	}
	singles := make([]run[slot], 0, t.Len())
	for _, r := range t.slots.items {
		for o := r.From; o < r.To; o++ {
			singles = append(singles, run[slot]{single(o), r.value})
		}
	}
	return singles
}

// NeedsDetached reports whether CodeDetached would code anything but zeros.
func (t *Table) NeedsDetached() bool {
	return slices.ContainsFunc(t.slots.items, func(r run[slot]) bool {
		return r.value.until != 0 || r.value.policy.OutlivesSession
	})
}

// storedStates numbers the states that Code cannot tell apart. The number 0 leaves a message Free or Leased.
var storedStates = []State{1: Held, 2: Void, 3: Stale}

// CodeDetached codes the part that format 9 has added.
func (t *Table) CodeDetached(c *wire.Codec) {
	for i := range t.slots.items {
		r, s := &t.slots.items[i], &t.slots.items[i].value
		number := uint8(max(0, slices.Index(storedStates, s.state)))
		for range r.Count() {
			wire.Int(c, &s.until)
			c.Bool(&s.policy.OutlivesSession)
			wire.Uint(c, &number)
		}
		if int(number) >= len(storedStates) {
			c.Fail(fmt.Errorf("offset %d cannot have ack state %d", r.From, number))
			return
		}
		if number != 0 {
			s.state = storedStates[number]
		}
	}
}

// NeedsBuffered reports whether the snapshot must have the part of CodeBuffered.
func (t *Table) NeedsBuffered() bool {
	return slices.ContainsFunc(t.slots.items, func(r run[slot]) bool { return r.value.policy.SurvivesRecall })
}

// CodeBuffered codes the part that format 13 has added.
func (t *Table) CodeBuffered(c *wire.Codec) {
	if !t.keyOrdered {
		return
	}
	for i := range t.slots.items {
		s := &t.slots.items[i].value
		c.Bool(&s.policy.SurvivesRecall)
		c.Bool(&s.policy.OnePerKey)
		wire.Uint(c, &s.endedDelivery)
	}
}

// Bounds is the part of a subscription's state that a table must agree with.
type Bounds struct {
	Acked        Set
	End          model.Offset // no pull has seen a message from here on
	LastDelivery uint64
	HasSession   func(session uint64) bool
}

// Check returns the first invariant that the table breaks.
func (t *Table) Check(b Bounds) error {
	holders := keyHolders{}
	var end model.Offset
	var messages uint64
	for i := range t.slots.items {
		r, s := &t.slots.items[i], t.slots.items[i].value
		acked := b.Acked.Next(r.From)
		isAcked := !acked.IsEmpty() && acked.From < r.To
		isInBounds := end <= r.From && r.From < r.To && r.To <= b.End
		if isAcked || !isInBounds || (t.keyOrdered && r.Count() > 1) {
			return fmt.Errorf("offset %d cannot be leased", r.From)
		}
		if err := s.check(t.keyOrdered, b); err != nil {
			return fmt.Errorf("offset %d %w", r.From, err)
		}
		ownsKey := t.keyOrdered && (s.state == Leased || s.state == Held)
		if ownsKey && !holders.allows(s.key, s.session) {
			return fmt.Errorf("offset %d is leased before an earlier message of its key", r.From)
		}
		s.policy.OnePerKey = false // Reconnect sets it on leases that already follow each other
		holders.pass(&s)
		end = r.To
		messages += r.Count()
	}
	if messages != t.slots.messages {
		return fmt.Errorf("runs have %d messages, not %d", messages, t.slots.messages)
	}
	return nil
}

func (s *slot) check(keyOrdered bool, b Bounds) error {
	hasLease := s.state.HasLease()
	needsDetached := s.state != Free && s.state != Leased
	switch {
	case hasLease != (s.session != 0) || (!hasLease && !keyOrdered):
		return fmt.Errorf("cannot be %v with session %d", s.state, s.session)
	case needsDetached && !s.policy.OutlivesSession:
		return fmt.Errorf("cannot be %v without a detached lease", s.state)
	case hasLease && !s.policy.OutlivesSession && !b.HasSession(s.session):
		return fmt.Errorf("is leased to session %d, which has ended", s.session)
	case hasLease != (s.delivery != 0) || s.delivery > b.LastDelivery:
		return fmt.Errorf("has delivery %d of %d", s.delivery, b.LastDelivery)
	}
	return nil
}
