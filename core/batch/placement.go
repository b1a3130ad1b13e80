package batch

import "github.com/tapedeck/tapedeck/core/model"

// PartitionIn returns the partition of a key in a topic.
func PartitionIn(t *model.Topic, key []byte) model.Partition {
	return PartitionFor(key, uint32(len(t.Partitions)), t.KeyHash)
}

// PartitionFor returns the partition of a key in a topic with the given partition count and hash.
func PartitionFor(key []byte, partitions uint32, hash model.KeyHash) model.Partition {
	if hash == model.Murmur2 {
		const withoutSign = 1<<31 - 1
		return model.Partition((murmur2(key) & withoutSign) % partitions)
	}
	return model.Partition(KeyHash(key) % uint64(partitions))
}

// murmur2 is the 32-bit MurmurHash2 with Kafka's seed. Go's Kafka clients have it only inside their network code,
// which the core cannot import.
func murmur2(data []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	hash := seed ^ uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		word := le.Uint32(data) * multiplier
		word ^= word >> 24
		hash = (hash * multiplier) ^ (word * multiplier)
	}
	if len(data) > 0 {
		var tail [4]byte
		copy(tail[:], data)
		hash = (hash ^ le.Uint32(tail[:])) * multiplier
	}
	hash ^= hash >> 13
	hash *= multiplier
	return hash ^ (hash >> 15)
}
