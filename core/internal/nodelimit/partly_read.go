package nodelimit

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// MinPartlyReadBytes is the size from which reading a batch again costs more than the rest of a small pull.
const MinPartlyReadBytes = 64 << 10

// PartlyReadBytes returns the limit of a node's PartlyRead, given that of its recent batches.
func PartlyReadBytes(recentBytes int) int { return min(recentBytes/4, 32<<20) }

// PartlyRead keeps the large batches of segments that readers take in parts. Without it, every part would load and
// check its whole batch. The batches are committed, so they never change.
type PartlyRead struct {
	Limit int // bytes; one batch always fits

	entries []partlyReadBatch // the least recently used is first
	bytes   int
}

type partlyReadBatch struct {
	topic     model.TopicID
	partition model.Partition
	batch     batch.View
	bytes     int // that it keeps in memory
}

// Find returns the batch that holds an offset, or nil.
func (c *PartlyRead) Find(topic model.TopicID, partition model.Partition, o model.Offset) batch.View {
	for i, e := range c.entries {
		if e.topic == topic && e.partition == partition && e.batch.Base() <= o && o < e.batch.Next() {
			c.entries = append(slices.Delete(c.entries, i, i+1), e)
			return e.batch
		}
	}
	return nil
}

// Add keeps a batch that is part of a buffer of the given size. If concurrent reads have loaded the same batch, it
// returns the first copy, so that their readers share it.
func (c *PartlyRead) Add(topic model.TopicID, partition model.Partition, v batch.View, bytes int) batch.View {
	if first := c.Find(topic, partition, v.Base()); first != nil {
		return first
	}
	for len(c.entries) > 0 && c.bytes+bytes > c.Limit {
		c.bytes -= c.entries[0].bytes
		c.entries = slices.Delete(c.entries, 0, 1)
	}
	c.entries = append(c.entries, partlyReadBatch{topic: topic, partition: partition, batch: v, bytes: bytes})
	c.bytes += bytes
	return v
}
