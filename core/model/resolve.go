package model

import (
	"cmp"
)

// This file finds the topic and partitions that a client's request names, so that all calls refuse the same
// names with the same errors.
//
// A node's catalog can be behind, so the caller must repeat a failed lookup in a fresh one before it refuses.

// ResolveTopic returns a topic that clients can see. An id of 0 matches any topic of the name.
// It returns both the topic and an error if the ID differs, or during a restore.
func ResolveTopic(catalog Catalog, name string, id TopicID) (*Topic, *Error) {
	t, ok := catalog.Topic(name)
	if !ok || t.IsHidden() {
		return nil, TopicNotFound(catalog, name)
	}
	return t, cmp.Or(t.CheckID(id), catalog.Tiering().CheckOpen())
}

// CheckPartition returns an error that names a field of the request, unless the topic has the partition.
func CheckPartition(t *Topic, field string, p Partition) *Error {
	if int(p) < len(t.Partitions) {
		return nil
	}
	return Invalid(field,
		"%d does not exist; topic %q has a partition count of %d, numbered from 0", p, t.Name, len(t.Partitions))
}
