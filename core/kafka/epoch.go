package kafka

import (
	"cmp"
	"math"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// NoEpoch is the leader epoch of a request or response that has none.
const NoEpoch = -1

// Epochs are the leader epochs [First, Current] that a partition has had; see model.LeaderEpoch. Both are NoEpoch
// if the partition was not found.
//
// Consumers compare the epoch of their offset with the log to notice that it has lost records that they have read.
// An election never causes that, because they see only committed records. All records therefore have the first
// epoch, which ends only when the topic is deleted.
type Epochs struct{ First, Current int32 }

// FirstEpoch returns the leader epoch with which a topic's partitions begin, which is at least 1.
func FirstEpoch(id model.TopicID) int32 { return wireEpoch(model.LeaderEpoch(id)) }

// epochsOf returns the epochs of a partition of the topic id. recorded is that of its model.KafkaLeader.
func epochsOf(id model.TopicID, recorded model.LeaderEpoch) Epochs {
	return Epochs{First: FirstEpoch(id), Current: wireEpoch(cmp.Or(recorded, model.LeaderEpoch(id)))}
}

// EpochsAt returns the epochs of a located partition.
func EpochsAt(found call.LocatedPosition) Epochs {
	return epochsOf(found.FoundTopic, found.LeaderEpoch)
}

func wireEpoch(epoch model.LeaderEpoch) int32 {
	if epoch == 0 {
		return NoEpoch
	}
	return int32((epoch-1)%math.MaxInt32) + 1
}

// Check returns the code for a request that takes believed for the current epoch.
// Epoch 0 always passes: programs that leave the field unset send it, and it is right for a new topic in Kafka.
func (e Epochs) Check(believed int32) Code {
	switch {
	case e.Current == NoEpoch || believed <= 0 || believed == e.Current:
		return None
	case believed < e.Current:
		return FencedLeaderEpoch
	}
	return UnknownLeaderEpoch
}

// End returns the offset at which an epoch ends in a log with these bounds, or NoEpoch and -1 if the epoch is unknown.
// An epoch before the first belongs to a deleted topic, so its reader must begin at the start.
func (e Epochs) End(epoch int32, start, end model.Offset) (known int32, offset int64) {
	switch {
	case epoch == NoEpoch || epoch > e.Current:
		return NoEpoch, -1
	case epoch >= e.First || epoch == 0: // see Check
		return epoch, int64(end)
	}
	return epoch, int64(start)
}

// ToCommitted returns the stored form of the epoch in a commit.
func ToCommitted(epoch int32) call.CommittedEpoch { return call.CommittedEpoch(epoch + 1) }

// FromCommitted is the inverse of ToCommitted.
func FromCommitted(epoch call.CommittedEpoch) int32 { return int32(epoch) - 1 }

// EpochOfOffset returns the epoch to report for an offset in the topic id that was committed with an epoch. It is never
// above that of the records. librdkafka orders positions by epoch first, and would commit none of those that follow.
func EpochOfOffset(committed int32, id model.TopicID) int32 { return min(committed, FirstEpoch(id)) }

// SetLeaderEpoch stamps the batches that an Encoder has encoded. Their checksums do not cover the field.
func SetLeaderEpoch(batches []byte, epoch int32) {
	for len(batches) > 0 {
		be.PutUint32(batches[atLeaderEpoch:], uint32(epoch))
		size := atLeaderEpoch + int(be.Uint32(batches[atLength:]))
		batches = batches[size:]
	}
}
