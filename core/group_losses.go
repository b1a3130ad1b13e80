package core

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// GroupLosses calls f for each consumer group that has lost messages, and whose coordinator leads on this node.
func (s *Shard) GroupLosses(f func(group string, losses call.LostMessages)) {
	for _, m := range s.members {
		if c, ok := m.machine.(*subscription.Machine); ok {
			c.Groups().EachLoss(m, f)
		}
	}
}

// LocalLogStart implements group.Host.
func (m *member) LocalLogStart(g model.GroupID) model.Offset { return m.s.watermarks.Replica(g).Start }
