package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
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
	for _, p := range s.peers.all {
		p.toldStop, p.link.stopMark = false, p.link.Mark()
		s.sendHello(p, true)
	}
	for _, m := range s.members {
		s.touch(m)
	}
}

// heir says that the node of a replica is heard and goes on, so that it could lead.
func (ps *peerSet) heir(r *model.Replica) bool {
	p := ps.get(r.Node)
	return p != nil && p.inc.Disk == r.Disk && !p.down && !p.stopping && ps.reachable(p)
}

func (ps *peerSet) hasHeir(m *member) bool {
	replicas := m.r.Group().Replicas
	for i := range replicas {
		if ps.heir(&replicas[i]) {
			return true
		}
	}
	return false
}

// bequeath hands a group over, if it is led here and another replica is ready.
func (s *Shard) bequeath(m *member) {
	if m.r.Leading() {
		s.toHeir(m, 0, m.r.TransferTo)
	}
}

// toHeir hands a group over to one of its replicas that could lead, tried in turn from the
// first given.
func (s *Shard) toHeir(m *member, first int, hand func(model.ReplicaID) bool) {
	replicas := m.r.Group().Replicas
	for _, unfit := range [2]bool{false, true} {
		for i := range replicas {
			if r := &replicas[(first+i)%len(replicas)]; s.peers.heir(r) && s.unfit(r.Node) == unfit && hand(r.ID) {
				return
			}
		}
	}
}

// HandedOver says of a node that was told to stop that nobody will miss it: others lead
// every group that others could lead, and what they ask they ask elsewhere.
func (s *Shard) HandedOver() bool {
	for _, p := range s.peers.all {
		told := p.toldStop && p.link.Drained(p.link.stopMark)
		if p.inc.Boot != 0 && !p.down && !told && s.peers.reachable(p) {
			return false // what it sent before it knew may be on its way
		}
	}
	for _, m := range s.members {
		leader, known := m.r.LeaderNode()
		if (!known || leader == s.cfg.Self) && s.peers.hasHeir(m) {
			return false
		}
	}
	return true
}

// yield hands a group over whatever is under way in it: nothing of that can end here. Its
// callers are told that the outcome is not known, and the next leader brings it about.
func (s *Shard) yield(m *member) {
	s.toHeir(m, int(s.random()%uint64(len(m.r.Group().Replicas))), m.r.YieldTo)
}
