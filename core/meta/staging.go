package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A topic that has had scheduled messages has a staging topic, which follows its replication factor
// and ends with it. Its partition trims its own log and keeps it on disk.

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
