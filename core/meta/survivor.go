package meta

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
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
}

// Recover makes a copy of a survivor's machine the start of a new history. It takes over a backup that is newer.
func Recover(m *Machine, r Recovery) error {
	s := m.state
	if r.Manifest != nil {
		saved, err := restore(r.Manifest)
		if err != nil {
			return fmt.Errorf("decode the manifest: %w", err)
		}
		if saved.version > s.version {
			s.adopt(saved)
		}
	}
	lastChange := s.clock
	s.version = r.Version
	s.clock = max(s.clock, r.Now)
	s.skipIDs()
	s.keepReplicas(r.Replicas)
	s.declareLost(slices.Concat(r.LostDisks, s.unknownDisks(r)))
	s.recovery.Round++
	s.addLosses([]call.Loss{{Group: model.MetaGroup, Kind: model.GroupMeta, Name: "metadata",
		Survivor: r.Replicas[0].Node, Replica: r.Replicas[0].ID,
		LastTime: lastChange, Started: s.clock, Change: s.nextChange, Reported: true}})
	s.nextChange++
	return nil
}

// adopt replaces the state by a backup's, except for what backups leave out.
func (s *state) adopt(saved *state) {
	saved.policy, saved.origin = s.policy, s.origin
	producers := s.producers
	if saved.lastProducer() > s.lastProducer() {
		producers = append(producers, producer{epoch: model.Epoch(saved.lastProducer() - s.lastProducer())})
	}
	saved.producers = producers
	for _, d := range saved.subscriptions {
		known, ok := s.SubscriptionByID(d.ID)
		if ok && d.Settings.Push == known.Settings.Push.ForBackup() && known.Settings.Push.URL != "" {
			d.Settings.Push = known.Settings.Push
		}
	}
	*s = *saved
	s.reindex()
}

func (s *state) skipIDs() {
	s.nextGroup += idGap
	s.nextTopic += idGap
	s.nextSubscription += idGap
	s.nextReplica += lostReplicas
	s.nextChange += lostReplicas
	for i := range s.producers {
		if s.producers[i].name != "" {
			s.producers[i].epoch += lostProducerEpochs
		}
	}
	s.producers = append(s.producers, producer{epoch: lostProducers})
	s.indexProducers()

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
