package core

import (
	"time"
)

// HandOverTime is how long a node that is told to stop waits at most until others lead
// what it leads.
const HandOverTime = 2 * time.Second

// A node that is about to stop first hands over what it leads. A leader that just
// dies is missed only after an election timeout, and who had called it never learns
// what became of the call. One that hands over answers what is under way, takes
// nothing new, and leaves a leader behind. Its packets say so, and gateways ask others
// from then on.

// stop begins to hand over: each group as soon as nothing is under way, see settle.
func (s *Shard) stop() {
	s.stopping = true
	s.tiering.reviewFinalBackup()
	for _, p := range s.peers.all {
		p.toldStop, p.link.stopMark = false, p.link.Mark()
		s.handshake.sendHello(p, true)
	}
	for _, m := range s.members {
		s.runQueue.touch(m)
	}
}

// bequeath hands a group over, if it is led here and another replica is ready.
func (l *leaders) bequeath(m *member) {
	if m.r.Leading() {
		m.transferLeadership()
	}
}

// HandedOver says of a node that was told to stop that nobody will miss it: others lead
// every group that others could lead, and what they ask they ask elsewhere.
func (s *Shard) HandedOver() bool {
	for _, p := range s.peers.all {
		told := p.toldStop && p.link.Drained(p.link.stopMark)
		if p.inc.Boot != 0 && !told && s.peers.isUp(p) {
			return false // what it sent before it knew may be on its way
		}
	}
	for _, m := range s.members {
		leader, known := m.r.LeaderNode()
		if (!known || leader == s.cfg.Self) && s.peers.hasSuccessor(m) {
			return false
		}
	}
	return true
}
