package batch

import (
	"encoding/binary"
)

// This file stands in for a batch that a node's journal refers to, but whose segment file is damaged.
//
// The journal has the batch's header, which is all that raft and a partition's state depend on. A placeholder is that
// header followed by zeros, up to the batch's size. The replica therefore keeps its log, its vote and its offsets.
// Applying the entry writes the placeholder to a segment, where it is repaired like any corrupt batch.
//
// Callers keep these rules:
//
//   - A placeholder is never served from memory. In a segment, it fails its checksum.
//   - A replica that has applied one sends a snapshot instead of the entry.
//   - A replica that has not applied it yet lets others lead, because their logs may have the batch or omit the entry.

// NewPlaceholder returns the placeholder for the batch with a header and a size.
func NewPlaceholder(header [HeaderSize]byte, size int) []byte {
	data := make([]byte, size)
	copy(data, header[:])
	return data
}

// IsPlaceholder reports whether a raft entry or batch is a placeholder. No batch has a first message of length 0.
func IsPlaceholder(data []byte) bool {
	if len(data) < HeaderSize+TableEntry || binary.LittleEndian.Uint32(data) != Magic {
		return false
	}
	_, length := View(data).Entry(0)
	return length == 0
}
