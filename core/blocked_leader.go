package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// A leader that cannot commit steps down if another one could do better. That is so if its links are at fault, or if
// followers have no room for its entries. On slow links, slow disks and busy nodes, a successor would wait as well.

const (
	// doubtAfter is how long a leader waits for a commit before it has its links probed.
	doubtAfter = time.Second
	// blockedAfter is how long a leader waits for followers on low disks to store its entries.
	blockedAfter = 3 * time.Second
)

func (l *leaders) stepDownIfBlocked(m *member) {
	blockedFor := m.r.CommitStalledFor()
	if blockedFor >= doubtAfter {
		l.s.heartbeats.doubtFollowers(m)
	}
	if blockedFor >= blockedAfter && m.g.group.Kind == model.GroupPartition {
		l.stepDownForLowDisks(m)
	}
}

// stepDownForLowDisks gets a partition past uncommitted batches for which no quorum has space, because
// it was lost after they were accepted, or the cluster's version has no reports of room. They block
// the entries that would delete messages, and after an election also reads. A replica with a shorter
// log wins the next election and discards them; they were never acknowledged.
func (l *leaders) stepDownForLowDisks(m *member) {
	g := m.r.Group()
	electsOther := g.GoesOnWithout(0, l.s.peers.supports)
	lowFollower := func(r model.Replica) bool { return !r.Learner && r.Node != l.cfg.Self && l.s.disks.lowDisk(r.Node) }
	if electsOther && slices.ContainsFunc(g.Replicas, lowFollower) {
		// With five replicas, the successor can be blocked too, and must not hand the group back.
		m.r.StepDown(3 * blockedAfter)
	}
}
