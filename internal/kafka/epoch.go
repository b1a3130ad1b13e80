package kafka

import (
	"math"

	"github.com/tapedeck/tapedeck/core/model"
)

// NoEpoch is the leader epoch of a request or response that has none.
const NoEpoch = -1

// LeaderEpoch returns the leader epoch of all partitions of a topic, which is at least 1.
//
// Consumers use epochs to notice that a log no longer has the records that they have read. An election never
// causes that, because they see only committed records. Deleting a topic and creating it again does, so the epoch
// follows the topic's ID, which only grows.
func LeaderEpoch(id model.TopicID) int32 {
	if id == 0 {
		return NoEpoch
	}
	return int32((id-1)%math.MaxInt32) + 1
}

// CheckEpoch returns the code for a request that takes believed for the current leader epoch.
// Epoch 0 always passes: programs that leave the field unset send it, and it is right for a new topic in Kafka.
func CheckEpoch(believed int32, id model.TopicID) Code {
	current := LeaderEpoch(id)
	switch {
	case id == 0 || believed <= 0 || believed == current:
		return None
	case believed < current:
		return FencedLeaderEpoch
	}
	return UnknownLeaderEpoch
}

// EpochEnd returns the offset at which a leader epoch ends in a log with these bounds, or NoEpoch and -1 if the
// epoch is unknown. An earlier epoch belongs to a deleted topic, so its reader must begin at the start.
func EpochEnd(epoch int32, id model.TopicID, start, end model.Offset) (known int32, offset int64) {
	current := LeaderEpoch(id)
	switch {
	case epoch == current || epoch == 0: // see CheckEpoch
		return epoch, int64(end)
	case epoch == NoEpoch || epoch > current:
		return NoEpoch, -1
	}
	return epoch, int64(start)
}

// SetLeaderEpoch stamps the batches that an Encoder has encoded. Their checksums do not cover the field.
func SetLeaderEpoch(batches []byte, epoch int32) {
	for len(batches) > 0 {
		be.PutUint32(batches[atLeaderEpoch:], uint32(epoch))
		size := atLeaderEpoch + int(be.Uint32(batches[atLength:]))
		batches = batches[size:]
	}
}
