package meta

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// The lost entries may have assigned anything that comes from a counter. A survivor skips idGap of most IDs, and
// so many of these. An anonymous producer's ID holds both, in 38 and 24 bits.
const (
	lostProducers      = 1 << 28
	lostProducerEpochs = model.RecoveryEpochs
	lostReplicas       = 1 << 30
)

// Recovery is the input of Recover.
type Recovery struct {
	Manifest []byte // the catalog's newest one in the object store, or nil
	Version  uint64 // of the new catalog; above all that the lost replicas can have reached
	Lost     []model.NodeID
	// LostDisks are those that the survivor knows of. Recover adds any others that the lost nodes have by now.
	LostDisks []model.DiskID
	// Replicas are all that survive. The first becomes the only voter.
	Replicas []model.Replica
	Now      model.Wall

	// Unconfirmed is the index of the first entry that may not have been committed, or 0 if there is none.
	Unconfirmed uint64
	// WithoutStore means that the cluster has a backup which cannot be read.
	WithoutStore bool
	// Readmitted are replicas that the catalog has dropped, and that are now the best copies of their groups.
	Readmitted []GroupReplica
}

// GroupReplica is a replica of a group.
type GroupReplica struct {
	Group   model.GroupID
	Replica model.Replica
}

// BackupCatalog decodes the catalog of a manifest.
func BackupCatalog(manifest []byte) (call.Catalog, error) {
	saved, err := restore(manifest)
	if err != nil {
		return nil, fmt.Errorf("decode the manifest: %w", err)
	}
	return saved, nil
}

// Recover makes a copy of a survivor's machine the start of a new history. It takes over a backup that is newer.
func Recover(m *Machine, r Recovery) error {
	s := m.state
	access := accessReview{currentAt: s.clock}
	if r.Manifest != nil {
		saved, err := restore(r.Manifest)
		if err != nil {
			return fmt.Errorf("decode the manifest: %w", err)
		}
		if saved.version > s.version {
			access = carryOverAccess(s, saved, r.Unconfirmed)
			s.adopt(saved)
		}
	}
	losses := append([]call.Loss{{Name: call.MetadataLoss, LastTime: s.clock, WithoutStore: r.WithoutStore}},
		access.losses(s)...)
	s.version = r.Version
	s.clock = max(s.clock, r.Now)
	s.setClusterVersion(compat.Floor) // the snapshots of lower versions drop the record of a recovery
	if s.policy.Suspended {
		s.policy.Version = s.version
	}
	s.skipIDs()
	s.keepReplicas(r.Replicas)
	for _, readmitted := range r.Readmitted {
		s.readmit(readmitted)
	}
	s.declareLost(slices.Concat(r.LostDisks, s.unknownDisks(r)))
	s.recovery.Round++
	for i := range losses {
		loss := &losses[i]
		loss.Group, loss.Kind = model.MetaGroup, model.GroupMeta
		loss.Survivor, loss.Replica = r.Replicas[0].Node, r.Replicas[0].ID
		loss.Started = s.clock
		loss.Reported = true
		loss.Change = s.nextChange
		s.nextChange++
	}
	s.addLosses(losses)
	return nil
}

// adopt replaces the state by a backup's, except for the producers, which backups leave out.
func (s *state) adopt(saved *state) {
	saved.origin = s.origin
	if saved.lastProducer() > s.lastProducer() {
		s.producers.skip(saved.lastProducer() - s.lastProducer())
	}
	saved.producers, saved.names = s.producers, s.names
	*s = *saved
	s.reindex()
}

// readmit lists a replica in its group again, in place of any other on its node. The node would delete it otherwise.
func (s *state) readmit(r GroupReplica) {
	old, exists := s.Group(r.Group)
	if !exists {
		return
	}
	g := *old
	onSameNode := func(member model.Replica) bool { return member.Node == r.Replica.Node }
	g.Replicas = append(slices.DeleteFunc(slices.Clone(old.Replicas), onSameNode), r.Replica)
	g.Change = model.Change{}
	s.putGroup(&g)
}

func (s *state) skipIDs() {
	s.nextGroup += idGap
	s.nextTopic += idGap
	s.nextSubscription += idGap
	s.nextReplica += lostReplicas
	s.nextChange += lostReplicas
	s.skipProducers()

	// A Kafka client ignores a leader whose epoch is below one that it has seen.
	for _, g := range s.groups {
		if g.KafkaLeader.Node != "" {
			g.KafkaLeader.Epoch = model.LeaderEpoch(s.nextTopic)
		}
	}
	s.nextTopic++
}

// keepReplicas makes the survivors the members of the metadata group.
func (s *state) keepReplicas(survivors []model.Replica) {
	old, _ := s.Group(model.MetaGroup)
	g := *old
	g.Replicas, g.Change = nil, model.Change{}
	for i, r := range survivors {
		known, named := old.Member(r.ID)
		r.Joined = known.Joined || !named
		r.Learner = i > 0
		g.Replicas = append(g.Replicas, r)
		// A backup's catalog can have removed the node since.
		n := model.Node{ID: r.Node}
		if listed, ok := s.node(r.Node); ok {
			n = *listed
		}
		n.Disk = r.Disk
		// The nodes that were to take its replicas may be the lost ones.
		n.Draining, n.Leaving = false, false
		s.putNode(&n)
	}
	s.putGroup(&g)
}

// unknownDisks returns the data directories that the catalog lists for lost nodes, apart from those that survive.
func (s *state) unknownDisks(r Recovery) (disks []model.DiskID) {
	for _, n := range s.nodes {
		survives := slices.ContainsFunc(r.Replicas, func(replica model.Replica) bool { return replica.Disk == n.Disk })
		if slices.Contains(r.Lost, n.ID) && !survives {
			disks = append(disks, n.Disk)
		}
	}
	return disks
}

// LogTime returns the time of the catalog's last change, or 0.
func LogTime(m *Machine) model.Wall { return m.state.clock }
