// Package resolve finds the topic and partitions that a client's request names, so that all calls refuse the same
// names with the same errors.
//
// A node's catalog can be behind, so the caller must repeat a failed lookup in a fresh one before it refuses.
package resolve

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// Topic returns a topic that clients can see. An id of 0 matches any topic of the name.
// It returns both the topic and an error if the ID differs, or during a restore.
func Topic(catalog model.Catalog, name string, id model.TopicID) (*model.Topic, *model.Error) {
	t, ok := catalog.Topic(name)
	if !ok || t.IsHidden() {
		return nil, model.TopicNotFound(catalog, name)
	}
	return t, cmp.Or(t.CheckID(id), tier.SettingsOf(catalog).CheckOpen())
}

// CheckPartition returns an error that names a field of the request, unless the topic has the partition.
func CheckPartition(t *model.Topic, field string, p model.Partition) *model.Error {
	if int(p) < len(t.Partitions) {
		return nil
	}
	return model.Invalid(field,
		"%d does not exist; topic %q has a partition count of %d, numbered from 0", p, t.Name, len(t.Partitions))
}
