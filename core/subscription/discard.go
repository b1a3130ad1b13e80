package subscription

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A subscription that a share group has created drops its exhausted messages unless it has a dead-letter topic, as
// Kafka does. The state counts them, so that the count survives a failover.

// maxDiscards bounds the messages of one entry.
const maxDiscards = 4096

// discardExhausted proposes to drop the exhausted messages, unless such an entry is under way.
func (m *Machine) discardExhausted(h group.Host, st *state.Subscription, ls *leadSubscription, t *terms) {
	if ls.discarding {
		return
	}
	c := &state.DiscardCommand{ID: st.ID(), Attempts: t.attempts}
	for p := range st.Partitions() {
		part := &st.Partitions()[p]
		for i := 0; i < len(part.Failed()) && len(c.Messages) < maxDiscards; i++ {
			if f := &part.Failed()[i]; f.Exhausted(t.attempts) && part.IsDiscardable(f.Offset(), t.attempts) {
				c.Messages = append(c.Messages, state.Place{Partition: model.Partition(p), Offset: f.Offset()})
			}
		}
	}
	ls.discardAt = model.Never
	if len(c.Messages) == 0 {
		return
	}
	ls.discarding = m.propose(h, c)
	if !ls.discarding {
		ls.discardAt = h.Now().Add(commitTime)
	}
}

func (m *Machine) discardApplied(h group.Host, id model.SubscriptionID) {
	if ls := m.lead.subscriptions[id]; ls != nil {
		ls.discarding = false
	}
	m.advance(h, id)
}
