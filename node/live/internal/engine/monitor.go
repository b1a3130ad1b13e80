package engine

import (
	"log/slog"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in monitor*.go derives metrics, log lines and readiness from samples of a node's state.
//
// The caller passes samples to Observe regularly and before each scrape. The number of series
// and the number of log lines per sample do not grow with the number of topics or partitions.

// Sample is a node's state at one time.
type Sample struct {
	core.Health
	Time    time.Time
	Catalog *CatalogCopy // nil before the node has joined a cluster
}

// Monitor is safe for concurrent use.
type Monitor struct {
	mu        sync.Mutex
	last      Sample
	groups    map[model.GroupID]*groupState
	elections map[model.GroupKind]uint64
	traffic   traffic
	events    eventLog
	caughtUp  bool
}

type groupState struct {
	core.GroupHealth
	present     bool   // in the sample being processed
	windowBytes uint64 // published in the current rate window
}

// NewMonitor returns a monitor that logs changes to log.
func NewMonitor(log *slog.Logger, now time.Time) *Monitor {
	return &Monitor{
		last:      Sample{Time: now},
		groups:    map[model.GroupID]*groupState{},
		elections: map[model.GroupKind]uint64{},
		traffic:   traffic{topics: map[string]*topicTraffic{}, windowStart: now},
		events:    eventLog{log: log, peers: map[model.NodeID]*condition{}},
	}
}

// Observe takes the next sample. It ignores one that a newer sample has overtaken.
func (m *Monitor) Observe(s Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.Time.Before(m.last.Time) {
		return
	}
	var changes groupChanges
	for i := range s.Groups {
		g := &s.Groups[i]
		state := m.groups[g.ID]
		if state == nil {
			state = &groupState{}
			m.groups[g.ID] = state
		}
		changes.compare(&state.GroupHealth, g)
		if state.Replica != g.Replica {
			*state = groupState{} // a new replica counts from zero
		}
		m.elections[g.Kind] += g.Elections - state.Elections
		m.traffic.add(state, g)
		state.GroupHealth, state.present = *g, true
	}
	for id, state := range m.groups {
		if !state.present {
			changes.compare(&state.GroupHealth, &core.GroupHealth{})
			delete(m.groups, id)
		}
		state.present = false
	}
	m.traffic.endSample(s.Time, m.groups)
	m.events.observe(&s, &changes)
	if s.CaughtUp && !m.caughtUp {
		m.caughtUp = true
		m.events.log.Info("replicas have caught up")
	}
	m.last = s
}

// CaughtUp reports whether the node's replicas have caught up since it started. Groups without
// a quorum are exempt. It then stays true, so that load or a move cannot make all nodes unready.
func (m *Monitor) CaughtUp() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.caughtUp
}

// Last returns the latest sample, which the caller must not modify.
func (m *Monitor) Last() Sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last
}
