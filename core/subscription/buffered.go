package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file implements call.Buffered. When a message comes back, the later leases of its key become stale: they count
// toward their member's limits and can be extended, but an ack only ends them. While a key has a stale lease, only
// that lease's session can get the key's earlier messages, and nobody gets the later ones.

// bufferedLease is the part of a slot that only a key-ordered subscription has.
type bufferedLease struct {
	on bool // the slot's latest lease is or was buffered
	// blocksKey holds back the key's later messages from its own session too. It is set for call.Buffered.OnePerKey,
	// and once the member has another stream.
	blocksKey bool
	ended     uint64 // the delivery of that lease, once it has ended
}

// leaseFields are the fields that cluster version 6 adds to a lease entry.
func leaseFields() tagged.Fields[command] {
	pulls := func(c command) []leasePull { return c.(*leaseCommand).pulls }
	return tagged.Of(
		tagged.Each(1, "a buffered pull", compat.V6, pulls,
			func(p *leasePull) *call.Buffered { return &p.buffered }, call.CodeBuffered),
		tagged.Each(2, "exactly-once delivery", compat.V6, pulls,
			func(p *leasePull) *exactlyOnceSetting { return &p.exactlyOnce }, codeExactlyOnceSetting))
}

// staleHolders returns the keys that have a stale lease, with their sessions.
func (p *partition) staleHolders() keyHolders {
	holders := keyHolders{}
	for i := range p.slots {
		if s := &p.slots[i]; s.ack == ackStale {
			holders.note(s, s.session)
		}
	}
	return holders
}

// endStaleLeases ends the stale leases that an ack names. Their messages stay unacknowledged.
func (s *subscription) endStaleLeases(leases []ackedLease) {
	for _, l := range leases {
		part := &s.partitions[l.partition]
		for i, _ := part.slotAt(l.from); i < len(part.slots) && part.slots[i].offset < l.to; i++ {
			if sl := &part.slots[i]; sl.ack == ackStale && sl.delivery == l.delivery {
				s.endLease(l.partition, sl, true)
				sl.ack = ackVoid
			}
		}
	}
	s.exactlyOnce.trim()
}

// acceptsLateAck reports whether an ack counts although its lease has ended. Otherwise a consumer that is always a
// little too slow would never make progress.
func (s *slot) acceptsLateAck(delivery uint64) bool {
	return s.buffered.on && !s.out() && s.ack == ackOpen && s.buffered.ended == delivery
}

// withBufferedFollowers returns the index of a slot, and those of its key's later buffered leases.
func (p *partition) withBufferedFollowers(first int) []int {
	at, key := []int{first}, p.slots[first].key
	for i := first + 1; i < len(p.slots) && key != keyless; i++ {
		if s := &p.slots[i]; s.key == key && s.buffered.on && s.out() {
			at = append(at, i)
		}
	}
	return at
}

// changeStream notes the stream of a member's pull. If it is another one, the member's leases block their keys.
func (s *subscription) changeStream(mb *member, stream uint64) {
	if mb.stream == stream {
		return
	}
	mb.stream = stream
	for p := range s.partitions {
		slots := s.partitions[p].slots
		for i := range slots {
			if slots[i].session == mb.joined && slots[i].buffered.on {
				slots[i].buffered.blocksKey = true
			}
		}
	}
}

// keepsSession reports whether a silent member stays, so that its leases still count toward its limits when it
// reconnects.
func (s *subscription) keepsSession(mb *member) bool {
	if mb.stream == 0 {
		return false
	}
	leased, _ := s.held(mb.joined)
	return leased > 0
}

func (s *subscription) hasBuffered() bool {
	isBuffered := func(sl slot) bool { return sl.buffered.on }
	return slices.ContainsFunc(s.members, func(mb member) bool { return mb.stream != 0 }) ||
		slices.ContainsFunc(s.partitions, func(p partition) bool { return slices.ContainsFunc(p.slots, isBuffered) })
}

// codeBuffered codes this file's state in snapshot format 13.
func (s *subscription) codeBuffered(c *wire.Codec) {
	for i := range s.members {
		wire.Uint(c, &s.members[i].stream)
	}
	if !s.keyed {
		return
	}
	for p := range s.partitions {
		for i := range s.partitions[p].slots {
			lease := &s.partitions[p].slots[i].buffered
			c.Bool(&lease.on)
			c.Bool(&lease.blocksKey)
			wire.Uint(c, &lease.ended)
		}
	}
}
