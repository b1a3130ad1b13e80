package recovery

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
)

// metadataCopy is the newest metadata that a node without a leader can put together from its log and the backup.
// Nothing of it is stored before install.
type metadataCopy struct {
	history  *history
	source   candidate // the node's replica
	manifest *manifest
	// catalogs has the newest one first, and then the node's own if that is older.
	catalogs []call.Catalog
	// storeProblem is why the backup is left out, or nil.
	storeProblem error
}

func newMetadataCopy(r Replica, saved *manifest, storeProblem error) (*metadataCopy, error) {
	h, err := replay(r, saved)
	if err != nil {
		return nil, err
	}
	m := &metadataCopy{history: h, manifest: saved, storeProblem: storeProblem}
	m.source.ReplicaCopy = new(describe(r))
	own := m.machine().Catalog()
	m.catalogs = []call.Catalog{own}
	if saved.data == nil || !h.backupIsNewer {
		return m, nil
	}
	backup, err := meta.BackupCatalog(saved.data)
	if err != nil {
		return nil, err
	}
	if backup.Version() > own.Version() {
		m.catalogs = []call.Catalog{backup, own}
	}
	return m, nil
}

func (m *metadataCopy) machine() *meta.Machine { return m.history.machine.(*meta.Machine) }

// isCurrent reports whether the node's log is as it was when the copy was made.
func (m *metadataCopy) isCurrent() bool {
	r := m.history.replica
	return !r.Busy() && compareLogs(candidate{ReplicaCopy: new(describe(r))}, m.source) == 0
}

// backupTime is as in RecoveryStatus.
func (m *metadataCopy) backupTime() model.Wall {
	if m.manifest.index > m.source.Applied {
		return m.manifest.written
	}
	return 0
}

// recover turns the copy into the start of a new history, and returns its losses. survivors are the replicas of the
// metadata, with this node's first. The catalogs are invalid afterward.
func (m *metadataCopy) recover(survivors []candidate, lostDisks []model.DiskID, choices []choice) ([]call.Loss, error) {
	h := m.history
	r := meta.Recovery{
		Version:      h.index(),
		LostDisks:    lostDisks,
		Unconfirmed:  m.source.Applied + 1,
		WithoutStore: m.storeProblem != nil,
	}
	if h.backupIsNewer {
		r.Manifest = m.manifest.data
	}
	if h.WallTrusted() {
		r.Now = h.Wall()
	}
	for _, c := range survivors {
		r.Replicas = append(r.Replicas, model.Replica{ID: c.Replica, Node: c.node, Disk: c.disk})
	}
	for _, c := range choices {
		if c.isUnlisted {
			replica := model.Replica{ID: c.survivor.Replica, Node: c.survivor.node, Disk: c.survivor.disk, Joined: true}
			r.Readmitted = append(r.Readmitted, meta.GroupReplica{Group: c.loss.Group, Replica: replica})
		}
	}
	earlier := countMetadataLosses(m.catalogs[0])
	if err := meta.Recover(m.machine(), r); err != nil {
		return nil, err
	}
	catalog := m.machine().Catalog()
	var losses []call.Loss
	for _, loss := range StateOf(catalog).Losses[earlier:countMetadataLosses(catalog)] {
		loss.Started = 0
		losses = append(losses, loss)
	}
	return losses, nil
}

// countMetadataLosses relies on their place: they sort first, and the newest last.
func countMetadataLosses(c call.Catalog) (count int) {
	for _, loss := range StateOf(c).Losses {
		if loss.Group == model.MetaGroup {
			count++
		}
	}
	return count
}

// install makes this node the only voter of the recovered metadata, and returns the new term.
func (m *metadataCopy) install(s *Service, survivors []candidate) (uint64, *model.Error) {
	// The backup can be from after an upgrade that this node has missed.
	if version := m.machine().Catalog().ClusterVersion(); !s.host.UseVersion(version) {
		return 0, refused("the backup has cluster version %d; install a release that supports it", version)
	}
	var learners []model.ReplicaID
	for _, c := range survivors[1:] {
		learners = append(learners, c.Replica)
	}
	term := nextTerm(m.machine().Catalog(), survivors)
	m.history.install(term, learners)
	s.host.Warn("the metadata continues from this node alone, and may have lost changes; see tapedeck cluster recover")
	return term, nil
}
