package placeholder

import (
	"encoding/binary"

	"github.com/tapedeck/tapedeck/core/batch"
)

// New returns the placeholder for the batch with a header and a size.
func New(header [batch.HeaderSize]byte, size int) []byte {
	data := make([]byte, size)
	copy(data, header[:])
	return data
}

// Is reports whether a raft entry or batch is a placeholder. No batch has a first message of length 0.
func Is(data []byte) bool {
	if len(data) < batch.HeaderSize+batch.TableEntry || binary.LittleEndian.Uint32(data) != batch.Magic {
		return false
	}
	_, length := batch.View(data).Entry(0)
	return length == 0
}
