package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// A group is *ending* if it has no quorum without the nodes that are stopping. An upload counts only once it is
// committed, so such a group completes its backup before those nodes exit:
//
//	n1 and n2 stop, n3 leads    their packets say that they are stopping
//	n3                          refuses publishes, and uploads at once; its packets say that it is saving
//	n3                          has a manifest with all messages; its packets cease to say so
//	n1 and n2                   exit
//
// A group that keeps its quorum does none of this, so a rolling restart does not wait for the store.

// FinalBackupTime is how long a node that stops waits at most while TierStats.AwaitsBackup is set.
const FinalBackupTime = 30 * time.Second

// finalBackupPoll replaces the period of tiering's maintenance while a node waits to exit.
const finalBackupPoll = 20 * time.Millisecond

// finalBackup is a node's part in the backups of ending groups.
type finalBackup struct {
	isAnyStopping bool // this node or a peer, in a cluster with a backup
	isSaving      bool // an ending group that is led here has more to save
	// applied has each ending group's applied index when that began. Acks go on, so a later one may never be saved.
	applied map[model.GroupID]uint64
}

// isEnding reports whether a group has no quorum without the nodes that are stopping.
func (t *tiering) isEnding(m *member) bool {
	if !t.final.isAnyStopping {
		return false
	}
	s := t.s
	g := m.r.Group()
	return !g.GoesOnWithout(0, func(r model.Replica) bool {
		if r.Node == s.cfg.Self {
			return !s.stopping
		}
		return s.peers.replicaIsUp(r) && !s.peers.isStopping(r.Node)
	})
}

// reviewFinalBackup follows each maintenance, and each node's notice that it stops. The response to that notice must
// already say whether this node is saving.
func (t *tiering) reviewFinalBackup() {
	s, f := t.s, &t.final
	f.isSaving, f.isAnyStopping = false, false
	if t.service == nil || s.Replica(model.MetaGroup) == nil || s.Catalog() == nil {
		return
	}
	settings := tier.SettingsOf(s.Catalog())
	hasBackup := settings.Enabled() && !settings.Restoring && s.Catalog().ClusterVersion() >= compat.V8
	f.isAnyStopping = hasBackup && (s.stopping || len(s.StoppingPeers()) > 0)
	if !f.isAnyStopping {
		f.applied = nil
		return
	}
	for _, m := range s.members {
		t.noteIfUnsaved(m)
	}
}

// noteIfUnsaved also follows each change of a replica, so that a new leader says at once that it is saving.
func (t *tiering) noteIfUnsaved(m *member) {
	// Nobody waits for a store that is down.
	if t.final.isSaving || !m.r.IsLeader() || !t.isEnding(m) || t.service.Problem() != nil || t.isSaved(m) {
		return
	}
	t.final.isSaving = true
	t.maintainAt = min(t.maintainAt, t.s.now.Mono.Add(finalBackupPoll))
}

// isSaved reports whether the backup has all of an ending group that is led here.
func (t *tiering) isSaved(m *member) bool {
	if p, ok := m.partition(); ok && p.IsAppending() {
		return false
	}
	index, hasBegun := t.final.applied[m.id]
	if !hasBegun {
		index = m.Applied()
	}
	return m.Leading() && m.backup != nil && m.backup.Has(index, m.MessagesEnd())
}

// hurryIfEnding precedes the maintenance of a group that is led here.
func (t *tiering) hurryIfEnding(m *member) {
	f := &t.final
	if !t.isEnding(m) {
		delete(f.applied, m.id)
		return
	}
	if f.applied == nil {
		f.applied = map[model.GroupID]uint64{}
	}
	if _, hasBegun := f.applied[m.id]; !hasBegun {
		f.applied[m.id] = m.Applied()
	}
	if t.isSaved(m) {
		return
	}
	m.backup.WriteNow()
	if p, ok := m.partition(); ok {
		p.UploadNow()
	}
}

// refuseIfEnding returns the error for a new batch that the backup could lack after the stop.
func (t *tiering) refuseIfEnding(m *member) *model.Error {
	if !t.isEnding(m) {
		return nil
	}
	return model.Reasoned(model.Unavailable, model.ReasonNoLeader, retryHint,
		"group %d takes no more messages, because the nodes of its quorum are stopping", m.id)
}

// awaitsBackup reports whether this node's exit could keep anything from the backup.
func (t *tiering) awaitsBackup() bool {
	s := t.s
	if t.final.isSaving {
		return true
	}
	isUp := func(r model.Replica) bool { return r.Node == s.cfg.Self || s.peers.replicaIsUp(r) }
	for _, m := range s.members {
		g := m.r.Group()
		if m.r.IsLeader() || !t.isEnding(m) || !g.GoesOnWithout(0, isUp) {
			continue
		}
		leader, _ := m.r.LeaderNode()
		p := s.peers.get(leader)
		// Without a leader, the replicas that are up are about to elect one.
		if !s.peers.isUp(p) || !p.toldStop || p.isSaving {
			return true
		}
	}
	return false
}

// countUnsaved counts the ending partitions with messages that the backup lacks, unless another node leads them.
func (t *tiering) countUnsaved() (count int) {
	for _, m := range t.s.members {
		p, isPartition := m.partition()
		if !isPartition || !t.isEnding(m) {
			continue
		}
		_, hasLeader := m.r.LeaderNode()
		lacksManifest := m.Leading() && p.MessagesEnd() > 0 && !t.isSaved(m)
		lacksObject := !hasLeader && p.TieredEnd() < p.MessagesEnd()
		if lacksManifest || lacksObject {
			count++
		}
	}
	return count
}
