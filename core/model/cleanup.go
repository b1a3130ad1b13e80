package model

import (
	"cmp"
	"strings"
	"time"
)

// CleanupPolicy says what removes a topic's messages. The numbers are stored.
type CleanupPolicy uint8

// Cleanup policies. The zero value means CleanupDelete in a topic, and no change in a request.
const (
	CleanupDelete        CleanupPolicy = iota + 1 // retention
	CleanupCompact                                // later messages of the same key
	CleanupCompactDelete                          // both
)

// String returns the policy's name in Kafka and on the command line.
func (p CleanupPolicy) String() string {
	return [...]string{"delete", "delete", "compact", "compact,delete"}[min(p, CleanupCompactDelete)]
}

const (
	// DefaultTombstoneRetention applies if Cleanup.TombstoneRetention is 0.
	DefaultTombstoneRetention = 24 * time.Hour
	// NoLag removes a topic's MinLag or MaxLag in a request.
	NoLag time.Duration = -1
)

// Cleanup holds a topic's compaction settings. In a request, zero fields change nothing.
type Cleanup struct {
	Policy CleanupPolicy
	// TombstoneRetention is how long a tombstone stays after its key's other messages were removed.
	TombstoneRetention time.Duration
	MinLag             time.Duration // younger messages are not compacted
	MaxLag             time.Duration // an older message causes a compaction; 0: none does
}

// Compacts reports whether the policy includes compaction.
func (c Cleanup) Compacts() bool { return c.Policy >= CleanupCompact }

// Tombstones returns the tombstone retention in effect.
func (c Cleanup) Tombstones() time.Duration {
	return cmp.Or(c.TombstoneRetention, DefaultTombstoneRetention)
}

// Patch returns the settings after a request, or an error if they are invalid.
func (c Cleanup) Patch(change Cleanup) (Cleanup, *Error) {
	c = Cleanup{cmp.Or(change.Policy, c.Policy), cmp.Or(change.TombstoneRetention, c.TombstoneRetention),
		max(0, cmp.Or(change.MinLag, c.MinLag)), max(0, cmp.Or(change.MaxLag, c.MaxLag))}
	switch {
	case c.Policy > CleanupCompactDelete:
		return c, Invalid("cleanup", "must be delete, compact or compact,delete")
	case c.TombstoneRetention < 0:
		return c, Invalid("tombstone_retention", "must be positive")
	case change.MinLag < NoLag:
		return c, Invalid("min_compaction_lag", "must not be negative")
	case change.MaxLag < NoLag, c.MaxLag > 0 && c.MaxLag < max(c.MinLag, time.Second):
		return c, Invalid("max_compaction_lag", "must be at least 1s, and at least the minimum lag")
	}
	return c, nil
}

const chunkSuffix = ":compacted"

// ChunkTopicName returns the name of the hidden topic that holds a topic's compacted messages.
func ChunkTopicName(topic string) string { return topic + chunkSuffix }

// IsHidden reports whether the topic holds the scheduled or compacted messages of another one.
func (t *Topic) IsHidden() bool { return t.IsStaging() || t.HoldsChunks() }

// HoldsChunks reports whether the topic holds the compacted messages of another one.
func (t *Topic) HoldsChunks() bool { return strings.HasSuffix(t.Name, chunkSuffix) }

// OwnerOf returns the topic that a hidden topic belongs to. Any other topic is its own owner.
func OwnerOf(c Catalog, t *Topic) *Topic {
	if owner, ok := c.Topic(strings.TrimSuffix(t.StagedTopic(), chunkSuffix)); ok {
		return owner
	}
	return t
}

// OwnerGroup returns the partition whose compacted or scheduled messages a group holds. Scheduled
// messages belong to partition 0.
func OwnerGroup(c Catalog, topic TopicID, p Partition) (GroupID, bool) {
	t, ok := c.TopicByID(topic)
	if !ok || !t.IsHidden() {
		return 0, false
	}
	owner := OwnerOf(c, t)
	if !owner.IsHidden() && int(p) < len(owner.Partitions) {
		return owner.Partitions[p], true
	}
	return 0, false
}

// ChunkGroup returns the group that holds a partition's compacted messages, if its topic was ever compacted.
func ChunkGroup(c Catalog, topic TopicID, p Partition) (GroupID, bool) {
	if t, ok := c.TopicByID(topic); ok && t.Cleanup.Policy != 0 {
		if chunks, ok := c.Topic(ChunkTopicName(t.Name)); ok && int(p) < len(chunks.Partitions) {
			return chunks.Partitions[p], true
		}
	}
	return 0, false
}
