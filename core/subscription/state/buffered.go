package state

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the members' part of call.Buffered. See lease.Policy for the leases themselves.

// leaseFields are the fields that cluster versions 6 and 7 add to a lease entry.
func leaseFields() tagged.Fields[Command] {
	pulls := func(c Command) []LeasePull { return c.(*LeaseCommand).Pulls }
	return tagged.Of(
		tagged.Each(1, "a buffered pull", compat.V6, pulls,
			func(p *LeasePull) *call.Buffered { return &p.Buffered }, call.CodeBuffered),
		tagged.Each(2, "exactly-once delivery", compat.V6, pulls,
			func(p *LeasePull) *ExactlyOnceSetting { return &p.ExactlyOnce }, codeExactlyOnceSetting),
		tagged.Each(3, "a pull that states its consumer", compat.V7, pulls,
			func(p *LeasePull) *call.Consumer { return &p.Consumer }, call.CodeConsumer),
		tagged.Each(4, "a client that extends its leases on receipt", compat.V7, pulls,
			func(p *LeasePull) *bool { return &p.ExtendsOnReceipt }, (*wire.Codec).Bool))
}

// changeStream notes the stream of a member's pull. If it is another one, the member's leases block their keys.
func (s *Subscription) changeStream(mb *Member, stream uint64) {
	if mb.stream == stream {
		return
	}
	mb.stream = stream
	for p := range s.partitions {
		s.partitions[p].leases.Reconnect(mb.joined)
	}
}

func (s *Subscription) hasBuffered() bool {
	return slices.ContainsFunc(s.members, func(mb Member) bool { return mb.stream != 0 }) ||
		slices.ContainsFunc(s.partitions, func(p Partition) bool { return p.leases.NeedsBuffered() })
}

// codeBuffered codes this file's state in snapshot format 13.
func (s *Subscription) codeBuffered(c *wire.Codec) {
	for i := range s.members {
		wire.Uint(c, &s.members[i].stream)
	}
	for p := range s.partitions {
		s.partitions[p].leases.CodeBuffered(c)
	}
}

// hasConsumers reports whether a snapshot of the subscription needs cluster version 7.
func (s *Subscription) hasConsumers() bool {
	return slices.ContainsFunc(s.members, func(mb Member) bool {
		return mb.consumer != call.ConsumerNative || len(mb.earlierTokens) > 0
	})
}

// codeConsumers codes the fields that follow a subscription's controls in snapshot format 14.
func (s *Subscription) codeConsumers(c *wire.Codec) {
	for i := range s.members {
		call.CodeConsumer(c, &s.members[i].consumer)
		c.Bool(&s.members[i].extendsOnReceipt)
		wire.Slice(c, &s.members[i].earlierTokens, codeDeliveryToken)
	}
}
