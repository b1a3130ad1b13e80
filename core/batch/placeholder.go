package batch

import (
	"encoding/binary"
)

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
