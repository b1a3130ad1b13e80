package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A topic that has had scheduled messages has a staging topic, which follows its replication factor
// and ends with it. Its partition trims its own log.

func (s *state) createStaging(r *call.CreateStaging) *model.Error {
	t, ok := s.TopicByID(r.Topic)
	if !ok || t.Detached || t.IsHidden() {
		return model.Errorf(model.NotFound, "the topic was deleted during the request")
	}
	if _, ok := s.Topic(model.StagingName(t.Name)); ok {
		return nil
	}
	return s.createTopic(&call.CreateTopic{Name: model.StagingName(t.Name), Partitions: 1, Settings: hiddenSettings(t)})
}

// placeWithOwner moves the new groups of a hidden topic to the nodes of the topic that it belongs to.
// If those are changing or unfit, a group keeps its place, and the reconciler moves it later.
func (s *state) placeWithOwner(t *model.Topic, groups []*model.Group) {
	if !t.IsHidden() || !s.colocatesHiddenTopics() {
		return
	}
	unfit := func(r model.Replica) bool {
		n, ok := s.node(r.Node)
		return !ok || n.Health != model.NodeUp || n.Draining || n.Leaving || n.Disk != r.Disk
	}
	partitions := model.OwnerOf(s, t).Partitions
	for _, g := range groups {
		owner := s.index.group[partitions[g.Partition]]
		if owner.Change.ID != 0 || len(owner.Replicas) != len(g.Replicas) || slices.ContainsFunc(owner.Replicas, unfit) {
			continue
		}
		for i, r := range owner.Replicas {
			g.Replicas[i].Node, g.Replicas[i].Disk = r.Node, r.Disk
		}
		g.Founders = founders(g.Replicas)
	}
}

func hiddenSettings(of *model.Topic) model.TopicSettings {
	return model.TopicSettings{Replicas: of.Settings.Replicas, RetentionTime: model.RetentionForever,
		LocalRetentionTime: model.RetentionForever}
}

func (s *state) dropStaging(of *model.Topic) {
	if t, ok := s.Topic(model.StagingName(of.Name)); ok {
		s.dropTopic(t)
	}
}

func (s *state) resizeHidden(of *model.Topic) {
	for _, name := range []string{model.StagingName(of.Name), model.ChunkTopicName(of.Name)} {
		if old, ok := s.Topic(name); ok {
			t := *old
			t.Settings.Replicas = of.Settings.Replicas
			s.putTopic(&t)
		}
	}
}

// restoreStaging records where the restored staging logs end.
func (s *state) restoreStaging(partitions []call.RestoredPartition) {
	for _, p := range partitions {
		if old, ok := s.Topic(p.Topic); ok && old.IsStaging() {
			t := *old
			t.RestoredEnds = append(slices.Clone(t.RestoredEnds), p.End)
			s.putTopic(&t)
		}
	}
}
