package dlq

import (
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

// AttributePlacedBy is "publisher" in the dead letter of a message whose publisher chose another partition than the
// hash of its key would have, as some Kafka clients do.
const AttributePlacedBy = deadletter.NativePrefix + placedBy

// Publisher is the value of AttributePlacedBy.
const Publisher = "publisher"

const placedBy = "placed-by"

// IsPlacedByPublisher reports whether a message of a batch in partition p needs AttributePlacedBy.
func IsPlacedByPublisher(v batch.View, key []byte, t *model.Topic, p model.Partition) bool {
	// The batches of an outbox have no map version, although the hash may have placed them.
	mayBeHashed := v.MapVersion() != 0 || outbox.Made(v)
	return len(key) > 0 && !mayBeHashed && batch.PartitionIn(t, key) != p
}

// ReturnPartition returns the partition of a dead letter with a key in its original topic: the one that holds the other
// messages of that key.
func ReturnPartition(letter *batch.Message, t *model.Topic) model.Partition {
	count := uint32(len(t.Partitions))
	hashed := batch.PartitionIn(t, letter.Key)
	number, err := strconv.ParseUint(deadletter.Native(letter.Attributes, "partition"), 10, 32)
	if err != nil || uint32(number) >= count {
		return hashed
	}
	origin := model.Partition(number)
	switch {
	case deadletter.Native(letter.Attributes, placedBy) == Publisher:
		return origin
	case predates(letter, t):
		return hashed
	case t.MapVersion <= 1: // the topic has never grown
		return origin
	}
	// Letters of earlier releases and of copies lack the attribute. The catalog does not keep the earlier partition
	// counts, so any of them may have placed the key.
	for earlier := uint32(origin) + 1; earlier < count; earlier++ {
		if batch.PartitionFor(letter.Key, earlier, t.KeyHash) == origin {
			return hashed
		}
	}
	return origin
}

// predates reports whether a dead letter comes from a deleted topic of the same name.
func predates(letter *batch.Message, t *model.Topic) bool {
	at, err := time.Parse(time.RFC3339Nano, deadletter.Native(letter.Attributes, "append-time"))
	return err == nil && model.Wall(at.UnixNano()) < t.Created
}
