package compat

import (
	"encoding/binary"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// batchFormatAt is the position of the format number in a batch's header.
const batchFormatAt = 40

// OfEntry returns the cluster version needed to apply a raft entry of group g. It reads
// only the entry's format number and kind.
func OfEntry(g model.GroupID, data []byte) (Version, error) {
	c := wire.Codec{Buf: data, Decoding: true}
	var v Version
	switch {
	case len(data) == 0:
		return V1, nil
	case g == model.MetaGroup:
		v = MetaCommand.Code(&c, 0)
		for range 3 { // sequence, time and the length of the call
			wire.Uint(&c, new(uint64))
		}
		if c.Err == nil {
			call, err := OfCall(c.Buf)
			return max(v, call), err
		}
	case g < model.FirstPartitionGroup:
		v = max(CoordinatorCommand.Code(&c, 0), CoordinatorCommandKind.Code(&c, 0))
	case len(data) >= batch.HeaderSize && binary.LittleEndian.Uint32(data) == batch.Magic:
		return Batch.Since(uint32(binary.LittleEndian.Uint16(data[batchFormatAt:])))
	default:
		v = max(PartitionCommand.Code(&c, 0), PartitionCommandKind.Code(&c, 0))
	}
	return v, c.Err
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

// OfCall returns the cluster version needed to decode an encoded request or response.
func OfCall(data []byte) (Version, error) {
	if len(data) == 0 {
		return V1, nil
	}
	return CallKind.Since(uint32(data[0]))
}
