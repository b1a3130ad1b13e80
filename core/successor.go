package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file chooses the next leader when a leader stops, stalls, loses its replica or its vote, or is not the
// best one. Elections after a failure do not use it; the winner then transfers leadership if it should.

// handicaps are the reasons to keep leadership away from a node. A higher value is worse.
type handicaps uint8

const (
	wrongClock handicaps = 1 << iota // deletion by age would pause
	lacksStore                       // backups and reads of evicted messages would stop
	lowOnSpace                       // publishes would fail
	hasCutLink                       // the clients of another node would get nothing
)

// candidate is what a leader knows of another replica.
type candidate struct {
	id        model.ReplicaID
	handicaps handicaps
	inSync    bool // it is a voter, and at most about a second behind
}

// rankSuccessors sorts the candidates, best first, and returns the best of those that are in sync. A transfer
// waits for one of these, because a worse one would often win by being a moment faster. Equals keep their order.
func rankSuccessors(candidates []candidate) (best []candidate) {
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.handicaps, b.handicaps) })
	for _, c := range candidates {
		if len(best) > 0 && c.handicaps > best[0].handicaps {
			break
		}
		if c.inSync {
			best = append(best, c)
		}
	}
	return best
}

// handicapsOf returns a node's handicaps, as far as this node knows.
func (l *leaders) handicapsOf(n model.NodeID) (found handicaps) {
	s := l.s
	if s.hasWrongClock(n) {
		found |= wrongClock
	}
	if s.unfit(n) {
		found |= lacksStore
	}
	if s.disks.lowDisk(n) {
		found |= lowOnSpace
	}
	if len(s.heartbeats.cutFrom(n)) > 0 {
		found |= hasCutLink
	}
	return found
}

// candidates returns the other replicas that could lead, in the order of placement.
func (l *leaders) candidates(m *member) (found []candidate) {
	g, voters := m.r.Group(), m.r.Voters()
	for _, r := range append(slices.Clone(g.Replicas), g.Change.Add) {
		isListed := slices.ContainsFunc(found, func(c candidate) bool { return c.id == r.ID })
		if isListed || !l.s.peers.canLead(r) {
			continue
		}
		inSync := slices.Contains(voters, uint64(r.ID)) && m.r.InSync(r.ID)
		found = append(found, candidate{id: r.ID, handicaps: l.handicapsOf(r.Node), inSync: inSync})
	}
	return found
}

// transferLeadership reports whether a transfer to one of the best successors has begun. That needs a moment
// without proposals in flight.
func (m *member) transferLeadership() bool {
	best := rankSuccessors(m.s.leaders.candidates(m))
	return slices.ContainsFunc(best, func(c candidate) bool { return m.r.TransferTo(c.id) })
}

// electionCouldChooseWorse reports whether a voter has more handicaps than the best successor.
func (l *leaders) electionCouldChooseWorse(m *member) bool {
	candidates := l.candidates(m)
	best := rankSuccessors(candidates)
	return len(best) > 0 && slices.ContainsFunc(candidates, func(c candidate) bool {
		return c.inSync && c.handicaps > best[0].handicaps
	})
}

// yield transfers leadership away from a stalled disk, to any replica if the best ones do not respond. Callers of
// the proposals in flight are told that the outcome is unknown.
func (l *leaders) yield(m *member) {
	candidates := l.candidates(m)
	if len(candidates) == 0 {
		return
	}
	first := l.s.random() % uint64(len(candidates)) // the same replica may fail again
	candidates = slices.Concat(candidates[first:], candidates[:first])
	rankSuccessors(candidates)
	for _, c := range candidates {
		if m.r.YieldTo(c.id) {
			return
		}
	}
}

// preferred returns the replica that should lead a group, and how long this one leads before it hands over.
func (l *leaders) preferred(m *member) (model.ReplicaID, time.Duration) {
	g := m.r.Group()
	replicas, ignored := g.Replicas, handicaps(0)
	if g.Kind != model.GroupPartition {
		replicas, ignored = replicas[:1], lowOnSpace // a low disk refuses only batches
	}
	own := l.handicapsOf(l.cfg.Self) &^ ignored
	if own != 0 {
		// A replica that is about to lose its vote would hand the group back at once.
		isLeaving := func(c candidate) bool {
			return c.id == g.Change.Remove || (c.id == g.Change.Add.ID && g.Change.Add.Learner)
		}
		best := rankSuccessors(slices.DeleteFunc(l.candidates(m), isLeaving))
		if len(best) > 0 && best[0].handicaps < own {
			return best[0].id, own.tolerated()
		}
	}
	for _, r := range replicas {
		// If no clock is right, placement still spreads the leaders.
		other := l.handicapsOf(r.Node) &^ ignored
		if other <= min(own, wrongClock) && !l.s.peers.isStopping(r.Node) {
			return r.ID, balanceAfter
		}
	}
	return m.r.Self(), balanceAfter
}

// tolerated returns how long a node with these handicaps leads before a better one takes over.
func (h handicaps) tolerated() time.Duration {
	switch {
	case h&lacksStore != 0:
		return 0
	case h&(lowOnSpace|hasCutLink) != 0:
		return roomAfter
	}
	return balanceAfter
}
