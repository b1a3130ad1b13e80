package meta

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
)

// raiseToFloor reports whether this leader's further entries are applied at compat.Floor or above, and otherwise
// proposes that version. It must come first in the log: a snapshot omits the fields above its state's version, so
// the effect of an earlier command could vanish at a restart.
func (m *Machine) raiseToFloor(h group.Host) bool {
	if m.hasRaised || m.state.clusterVersion >= compat.Floor {
		return true
	}
	m.hasRaised = m.propose(h, &call.SetClusterVersion{Version: compat.Floor})
	if !m.hasRaised {
		h.Wake(h.Now().Add(retryAfter)) // no node sends a request before the raise
	}
	return m.hasRaised
}

// setClusterVersion never lowers the version.
func (s *state) setClusterVersion(v compat.Version) {
	s.convertGroupExpiries(v)
	if s.clusterVersion < compat.V8 && v >= compat.V8 {
		s.upgradeAllRetries()
	}
	s.clusterVersion = max(s.clusterVersion, v)
}
