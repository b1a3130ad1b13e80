package core

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// An idle group's heartbeats are rare; see core/replica/idle.go. In their place, a leader's node sends each
// node of its followers some group's heartbeat in every interval, and followers watch that node with one timer.

// hasTurn reports whether it is a settled group's turn, which comes once per election timeout.
func (s *Shard) hasTurn(m *member) bool {
	round := max(1, uint64(s.cfg.Timing.Election/s.cfg.Timing.Heartbeat))
	return (s.beats+uint64(m.id))%round < s.late
}

// beatsNow reports whether a group that is led here sends a heartbeat in this interval.
func (s *Shard) beatsNow(m *member) bool {
	replicas := m.r.Group().Replicas
	reachable, covered := true, true
	for i := range replicas {
		if p := s.peers.get(replicas[i].Node); p != nil {
			reachable = reachable && !p.down && !s.peers.silent(p, s.now.Mono)
			covered = covered && p.beaten == s.beats
		}
	}
	if covered && m.r.Settled() && (!s.hasTurn(m) || m.r.SkipBeat(reachable)) {
		return false
	}
	for i := range replicas {
		if p := s.peers.get(replicas[i].Node); p != nil && p.inc.Disk == replicas[i].Disk {
			p.beaten = s.beats
		}
	}
	return true
}

// electionDeadline returns when a replica needs a tick. While its leader's node is heard, the node's timer
// stands in for the replica's own.
func (s *Shard) electionDeadline(m *member) model.Mono {
	node, known := m.r.LeaderNode()
	if !known || m.r.IsLeader() {
		return m.r.Deadline()
	}
	p := s.peers.get(node)
	if p == nil || s.peers.silent(p, s.now.Mono) {
		return m.r.Deadline()
	}
	p.watched = true
	s.silenceAt = min(s.silenceAt, p.heard.Add(s.cfg.Timing.Election))
	return m.r.VouchedDeadline()
}

// checkSilence gives the followers of a silent node their own timers back.
func (s *Shard) checkSilence() {
	s.silenceAt = model.Never
	found := false
	for _, p := range s.peers.all {
		switch {
		case !p.watched:
		case s.peers.silent(p, s.heard):
			p.watched, found = false, true
		default:
			s.silenceAt = min(s.silenceAt, p.heard.Add(s.cfg.Timing.Election))
		}
	}
	if !found {
		return
	}
	for _, m := range s.members {
		s.plan(m)
	}
}

// backsOff implements replica.Config.BacksOff. Gateways wait for the metadata group, whose heartbeats also
// make up for a lost commit notice.
func (m *member) backsOff() bool {
	return m.id != model.MetaGroup && compat.Active(m.Catalog()) >= compat.V4
}
