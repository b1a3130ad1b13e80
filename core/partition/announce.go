package partition

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file runs the announcer after every entry that may have moved the log start, after a change of the catalog,
// and when it is due. Package core/internal/loss describes the protocol.

// wakeAnnouncer asks for a Tick if the coordinators may not know the log start.
func (m *Machine) wakeAnnouncer(h group.Host) {
	if l := m.lead; l != nil && l.announcer.isBehind(m.st.readStart()) {
		l.announceAt = h.Now()
		m.wake(h, l.announceAt)
	}
}

func (m *Machine) announce(h group.Host) model.Mono {
	news := call.AnnounceLogStart{Topic: m.cfg.Topic, Partition: m.cfg.Partition, Start: m.st.readStart()}
	return m.lead.announcer.advance(h, news, func() { m.wakeAnnouncer(h) })
}
