package meta

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A topic that was ever compacted has a chunk topic, which follows its name, partitions and
// replication factor. See core/internal/compaction.

// checkChunkRoom returns an error if the chunk topic could not follow a request. old is nil for a new topic.
func (s *state) checkChunkRoom(old *model.Topic, cleanup model.Cleanup, req call.Request) *model.Error {
	var have, want, replicas uint32
	topics := len(s.topics)
	switch r := req.(type) {
	case *call.CreateTopic:
		want = cmp.Or(r.Partitions, model.DefaultPartitions)
		replicas = call.TopicSettings.Create(r.Settings).Replicas
		topics++
	case *call.UpdateTopic:
		if old == nil {
			return nil
		}
		have, replicas = uint32(len(old.Partitions)), old.Settings.Replicas
		if want = max(have, r.Partitions); s.index.topic[model.ChunkTopicName(old.Name)] != nil {
			return s.enoughPartitions(2 * (want - have))
		}
	}
	switch {
	case !cleanup.Compacts():
		return nil
	case topics >= maxTopics:
		return full("topics", maxTopics, "a compacted topic counts twice")
	}
	return cmp.Or(s.enoughNodes(replicas), s.enoughPartitions(2*want-have))
}

// followChunks creates or grows a topic's chunk topic, after checkChunkRoom.
func (s *state) followChunks(of *model.Topic) {
	partitions := uint32(len(of.Partitions))
	switch old, ok := s.Topic(model.ChunkTopicName(of.Name)); {
	case !ok && of.Cleanup.Compacts():
		// Whether this fails depends on the stored log, and replay must give the same state as ever.
		_ = s.createTopic(&call.CreateTopic{Name: model.ChunkTopicName(of.Name), Partitions: partitions,
			Settings: hiddenSettings(of)})
	case ok && uint32(len(old.Partitions)) < partitions:
		t := *old
		s.addPartitions(&t, partitions)
		s.putTopic(&t)
	}
}

// sameCleanup is sameTopic for the compaction settings.
func sameCleanup(t *model.Topic, asked model.Cleanup) *model.Error {
	var d differences
	want, _ := t.Cleanup.Patch(asked)
	differs(&d, "cleanup", t.Cleanup.Policy.String(), want.Policy.String())
	differs(&d, "tombstone_retention", t.Cleanup.Tombstones(), want.Tombstones())
	differs(&d, "min_compaction_lag", t.Cleanup.MinLag, want.MinLag)
	differs(&d, "max_compaction_lag", t.Cleanup.MaxLag, want.MaxLag)
	return d.err("topic", t.Name)
}

// renameChunks follows the new name of a detached topic.
func (s *state) renameChunks(from, to string) {
	if old, ok := s.Topic(model.ChunkTopicName(from)); ok {
		t := *old
		t.Name = model.ChunkTopicName(to)
		s.freeTopicName(old)
		s.putTopic(&t)
	}
}
