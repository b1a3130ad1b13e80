package consumergroup

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// consumerProtocol is the protocol type whose metadata and assignments name topics. Those of other types are opaque.
const consumerProtocol = "consumer"

// reader reads the fields that all versions of the consumer protocol start with.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.failed = true
	}
	if r.failed {
		return make([]byte, 4) // enough for any number, so that callers can check for failure later
	}
	field := r.rest[:n]
	r.rest = r.rest[n:]
	return field
}

func (r *reader) int32() int32   { return int32(binary.BigEndian.Uint32(r.take(4))) }
func (r *reader) string() string { return string(r.take(int(binary.BigEndian.Uint16(r.take(2))))) }

// subscribedTopics returns the sorted topics in a member's metadata, or nil if that is malformed.
func subscribedTopics(metadata []byte) []string {
	topics := []string{} // not nil, which means malformed
	r := reader{rest: metadata}
	r.take(2) // version
	for n := r.int32(); n > 0 && !r.failed; n-- {
		topics = append(topics, r.string())
	}
	if r.failed {
		return nil
	}
	slices.Sort(topics)
	return topics
}

type namedPartition struct {
	topic     string
	partition model.Partition
}

func (r *reader) partitions() (partitions []namedPartition) {
	for topics := r.int32(); topics > 0 && !r.failed; topics-- {
		topic := r.string()
		// The length check keeps a truncated list from reporting partition 0.
		for n := r.int32(); n > 0 && len(r.rest) >= 4 && !r.failed; n-- {
			partitions = append(partitions, namedPartition{topic, model.Partition(r.int32())})
		}
	}
	return partitions
}

// claimedPartitions returns the partitions that a member owned when it sent its metadata. Version 0 has none.
func claimedPartitions(metadata []byte) []namedPartition {
	r := reader{rest: metadata}
	version := binary.BigEndian.Uint16(r.take(2))
	for n := r.int32(); n > 0 && !r.failed; n-- {
		r.string()
	}
	r.take(max(0, int(r.int32()))) // user data, which may be null
	if version == 0 {
		return nil
	}
	return r.partitions()
}

func assignedPartitions(assignment []byte) (partitions []namedPartition, hasUserData bool) {
	r := reader{rest: assignment}
	r.take(2) // version
	partitions = r.partitions()
	return partitions, r.int32() > 0
}

// encodeAssignment returns a classic assignment in version 0.
func encodeAssignment(topics []call.TopicPartitions) []byte {
	be := binary.BigEndian
	out := be.AppendUint32([]byte{0, 0}, uint32(len(topics)))
	for _, t := range topics {
		out = append(be.AppendUint16(out, uint16(len(t.Name))), t.Name...)
		out = be.AppendUint32(out, uint32(len(t.Partitions)))
		for _, p := range t.Partitions {
			out = be.AppendUint32(out, uint32(p))
		}
	}
	return be.AppendUint32(out, math.MaxUint32) // the user data is null
}

// EachAssigned calls f for each partition that is assigned to a member of a group of consumers.
func EachAssigned(g *call.GroupDescription, f func(member, topic string, p model.Partition)) {
	if g.ProtocolType != consumerProtocol {
		return
	}
	for _, m := range g.Members {
		assigned, _ := assignedPartitions(m.Assignment)
		for _, p := range assigned {
			f(m.ID, p.topic, p.partition)
		}
	}
}
