package world

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
)

// readyMeansCaughtUp names the check that a node which becomes ready has what was committed well before it started.
const readyMeansCaughtUp = "a ready node has caught up"

// inSyncSlack is more than a replica may lag while its leader finds it in sync.
const inSyncSlack = 3 * time.Second

// readiness has the partitions' committed indexes at two earlier times.
type readiness struct {
	applied map[model.GroupID]*appliedIndexes
	// owed has an entry for each node that is not ready yet.
	owed map[*Node]map[model.GroupID]uint64
}

type appliedIndexes struct {
	newest, sampled, old uint64 // old was applied at least inSyncSlack before sampledAt
	newestAt, sampledAt  time.Duration
}

func (a *appliedIndexes) age(now time.Duration) {
	if now-a.sampledAt >= inSyncSlack {
		a.old = a.sampled
		a.sampled = a.newest
		a.sampledAt = now
	}
}

func (r *readiness) noteApplied(now time.Duration, view *replica.View) {
	if view.Kind != model.GroupPartition {
		return
	}
	if r.applied == nil {
		r.applied = map[model.GroupID]*appliedIndexes{}
	}
	a := r.applied[view.Group]
	if a == nil {
		a = &appliedIndexes{}
		r.applied[view.Group] = a
	}
	a.age(now)
	a.newest = max(a.newest, view.Applied)
	a.newestAt = now
}

func (r *readiness) started(n *Node, now time.Duration) {
	if r.owed == nil {
		r.owed = map[*Node]map[model.GroupID]uint64{}
	}
	owed := map[model.GroupID]uint64{}
	for id, a := range r.applied { // order: each is copied
		a.age(now)
		owed[id] = a.old
		if now-a.newestAt >= inSyncSlack {
			owed[id] = a.newest
		}
	}
	r.owed[n] = owed
}

// forget takes a recovery, which may have shortened a group's log.
func (r *readiness) forget(id model.GroupID) {
	delete(r.applied, id)
	for _, owed := range r.owed { // order: each is changed alike
		delete(owed, id)
	}
}

func (v *Invariants) checkReadiness(n *Node) {
	shard := n.Host.Shard()
	if !shard.CaughtUp() {
		return
	}
	owed, isNew := v.readiness.owed[n]
	if !isNew {
		return
	}
	delete(v.readiness.owed, n)
	if n.Harm.Damaged || n.Harm.Past {
		return // its leaders know more of it than it has
	}
	for _, g := range shard.Health().Groups {
		if !g.Required || g.Replica == 0 {
			continue
		}
		if last := shard.Replica(g.ID).View().Last; last < owed[g.ID] {
			v.w.Violate(readyMeansCaughtUp, "%s is ready with entry %d of group %d; entry %d was committed before it started",
				n.ID, last, g.ID, owed[g.ID])
		}
	}
}
