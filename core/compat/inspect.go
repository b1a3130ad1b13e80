package compat

import (
	"encoding/binary"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// batchFormatAt is the position of the format number in a batch's header.
const batchFormatAt = 40

// groupRequestKind is the kind of the coordinator command that holds a call about a consumer group.
const groupRequestKind = 36

// OfEntry returns the cluster version needed to apply a raft entry of group g. It reads
// only the entry's format number and kind, and the version of its tagged fields.
func OfEntry(g model.GroupID, data []byte) (Version, error) {
	v, data, err := CutTaggedPrefix(data)
	if err != nil {
		return 0, err
	}
	c := wire.Codec{Buf: data, Decoding: true}
	var fieldsBeforeCall int // 0: the entry holds no call
	switch {
	case len(data) == 0:
		return V1, nil
	case g == model.MetaGroup:
		v = max(v, MetaCommand.Code(&c, 0))
		fieldsBeforeCall = 3 // sequence, time and the length of the call
	case g < model.FirstPartitionGroup:
		v = max(v, CoordinatorCommand.Code(&c, 0))
		if len(c.Buf) > 0 && c.Buf[0] == groupRequestKind {
			fieldsBeforeCall = 8 // four of the header, three limits and the length of the call
		}
		v = max(v, CoordinatorCommandKind.Code(&c, 0))
	case len(data) >= batch.HeaderSize && binary.LittleEndian.Uint32(data) == batch.Magic:
		ofFormat, err := Batch.Since(uint32(binary.LittleEndian.Uint16(data[batchFormatAt:])))
		view := batch.View(data)
		if view.StampFlags()&batch.StampHasIDs != 0 {
			return max(ofFormat, V8), err
		}
		if view.HasLogAppendTime() {
			return max(ofFormat, V5), err
		}
		isIndexed := view.StampFlags()&batch.StampTimes != 0 // by Apply
		if isIndexed || view.Compression() == batch.Kafka {
			return max(ofFormat, V4), err
		}
		return ofFormat, err
	default:
		v = max(v, PartitionCommand.Code(&c, 0), PartitionCommandKind.Code(&c, 0))
	}
	for range fieldsBeforeCall {
		wire.Uint(&c, new(uint64))
	}
	if fieldsBeforeCall == 0 || c.Err != nil {
		return v, c.Err
	}
	ofCall, err := OfCall(c.Buf)
	return max(v, ofCall), err
}

// OfSnapshot returns the cluster version needed to restore a snapshot of group g.
func OfSnapshot(g model.GroupID, data []byte) (Version, error) {
	f := PartitionSnapshot
	switch {
	case len(data) == 0:
		return V1, nil
	case g == model.MetaGroup:
		f = MetaSnapshot
	case g < model.FirstPartitionGroup:
		f = CoordinatorSnapshot
	}
	return f.Since(uint32(data[0]))
}

// PlansRecovery reports whether an encoded request or response is one of those that plan a recovery. They are never
// stored, and a node without a cluster, whose packets declare no version, sends them too.
func PlansRecovery(data []byte) bool {
	const firstKind, lastKind = 172, 175
	return len(data) > 0 && firstKind <= data[0] && data[0] <= lastKind
}

// OfCall returns the cluster version needed to decode an encoded request or response.
func OfCall(data []byte) (Version, error) {
	ofFields, data, err := CutTaggedPrefix(data)
	if err != nil {
		return 0, err
	}
	if len(data) == 0 {
		return V1, nil
	}
	ofKind, err := CallKind.Since(uint32(data[0]))
	return max(ofFields, ofKind), err
}
