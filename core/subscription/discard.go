package subscription

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A subscription that a share group has created drops its exhausted messages unless it has a dead-letter topic, as
// Kafka does. The state counts them, so that the count survives a failover.

// maxDiscards bounds the messages of one entry.
const maxDiscards = 4096

// discards is a subscription's replicated record of the messages that it has dropped.
type discards struct {
	count  uint64
	lastAt model.Wall // by the age clock
	last   place
}

func (d *discards) code(c *wire.Codec) {
	wire.Uint(c, &d.count)
	wire.Int(c, &d.lastAt)
	codePlace(c, &d.last)
}

// discardCommand acks those of its messages that are still exhausted. A seek may have reset their attempts.
type discardCommand struct {
	id       model.SubscriptionID
	attempts uint32 // the limit
	messages []place
}

func (*discardCommand) kind() kind { return kindDiscard }

// Code implements wire.Coder.
func (v *discardCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	wire.Uint(c, &v.attempts)
	wire.Slice(c, &v.messages, codePlace)
}

func (v *discardCommand) apply(s *state) outcome {
	sub := s.subscriptions[v.id]
	if sub == nil {
		return outcome{}
	}
	var dropped byPartition
	for _, at := range v.messages {
		if sub.inRange(at.partition) != nil || !sub.partitions[at.partition].isDiscardable(at.offset, v.attempts) {
			continue
		}
		dropped.add(at.partition, at.offset)
		sub.discards = discards{count: sub.discards.count + 1, lastAt: s.clock.Aged, last: at}
	}
	for p, offsets := range dropped { // order: partitions are independent
		part := &sub.partitions[p]
		part.acked.addAll(offsets, part.cursor)
		part.settle()
	}
	return outcome{}
}

// isDiscardable is false for a message whose dead letter is being written, from before its topic was unset,
// and for one that a consumer holds, from before the limit was lowered.
func (p *partition) isDiscardable(o model.Offset, attempts uint32) bool {
	mv := p.letters.move
	isMoving := mv != nil && !mv.void && mv.offset == o
	return !isMoving && !p.leases.IsLeased(o) && p.failure(o).exhausted(attempts)
}

// discardExhausted proposes to drop the exhausted messages, unless such an entry is under way.
func (m *Machine) discardExhausted(h group.Host, st *subscription, ls *leadSubscription, t *terms) {
	if ls.discarding {
		return
	}
	c := &discardCommand{id: st.id, attempts: t.attempts}
	for p := range st.partitions {
		part := &st.partitions[p]
		for i := 0; i < len(part.failed) && len(c.messages) < maxDiscards; i++ {
			if f := &part.failed[i]; f.exhausted(t.attempts) && part.isDiscardable(f.offset, t.attempts) {
				c.messages = append(c.messages, place{model.Partition(p), f.offset})
			}
		}
	}
	ls.discardAt = model.Never
	if len(c.messages) == 0 {
		return
	}
	ls.discarding = m.propose(h, c)
	if !ls.discarding {
		ls.discardAt = h.Now().Add(proposeRetry)
	}
}

func (m *Machine) discardApplied(h group.Host, id model.SubscriptionID) {
	if ls := m.lead.subscriptions[id]; ls != nil {
		ls.discarding = false
	}
	m.advance(h, id)
}
