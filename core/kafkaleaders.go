package core

import (
	"iter"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/kafkaleader"
	"github.com/tapedeck/tapedeck/core/model"
)

// kafkaLeaderHost is the shard as core/kafka/kafkaleader sees it.
type kafkaLeaderHost struct{ gateHost }

var _ kafkaleader.Host = kafkaLeaderHost{}

// LedGroups implements kafkaleader.Host.
func (h kafkaLeaderHost) LedGroups() iter.Seq[model.GroupID] {
	return func(yield func(model.GroupID) bool) {
		for _, m := range h.s.members {
			if m.Leading() && !yield(m.id) {
				return
			}
		}
	}
}

// Leads implements kafkaleader.Host.
func (h kafkaLeaderHost) Leads(id model.GroupID) bool {
	m := h.s.byGroup[id]
	return m != nil && m.Leading()
}

// Responds implements kafkaleader.Host.
func (h kafkaLeaderHost) Responds(n model.NodeID) bool { return h.Up(n) && h.Responsive(n) }

// Propose implements kafkaleader.Host.
func (h kafkaLeaderHost) Propose(command call.Request, done func()) {
	h.s.ownCalls.startAsk(groupAsk{then: func(call.Response, *model.Error) { done() }}, model.MetaGroup, command)
}
