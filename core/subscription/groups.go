package subscription

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// Groups returns the machine of the coordinator's Kafka consumer groups. It shares the raft log,
// the snapshot and the timer with the subscriptions, and nothing else.
func (m *Machine) Groups() *consumergroup.Machine { return m.groups }

// groupsHost is the host of that machine.
type groupsHost struct {
	group.Host
	m *Machine
}

func (m *Machine) forGroups(h group.Host) group.Host {
	m.groupsHost = groupsHost{h, m}
	return &m.groupsHost
}

// Wake implements group.Host. It keeps the subscriptions' time if that is earlier.
func (h *groupsHost) Wake(at model.Mono) { h.m.note(h.Host, at) }
