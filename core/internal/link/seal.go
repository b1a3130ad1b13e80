package link

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/wire"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Seal returns the same bytes as c.Sealed, but does not read large batches again. It derives
// the packet's checksum from theirs, which was verified before they were proposed.
func Seal(c *wire.Codec) wire.Pieces {
	c.Buf = append(c.Buf, 0, 0, 0, 0)
	pieces, sum := c.Pieces(), uint32(0)
	for _, piece := range pieces[:len(pieces)-1] {
		sum = updateChecksum(sum, piece)
	}
	last := pieces[len(pieces)-1]
	end := len(last) - crc32.Size
	binary.LittleEndian.PutUint32(last[end:], crc32.Update(sum, castagnoli, last[:end]))
	return pieces
}

func updateChecksum(sum uint32, piece []byte) uint32 {
	if !isWholeBatch(piece) {
		return crc32.Update(sum, castagnoli, piece)
	}
	const covered = batch.StampSize + crc32.Size // a batch's checksum covers the bytes from here on
	sum = crc32.Update(sum, castagnoli, piece[:covered])
	// The CRC of a concatenation is crc(a) * x^(8*len(b)) + crc(b), modulo the polynomial.
	for i, n := 0, len(piece)-covered; n > 0; i, n = i+1, n>>1 {
		if n&1 == 1 {
			sum = multiplyCRC(sum, crcShifts[i])
		}
	}
	return sum ^ binary.LittleEndian.Uint32(piece[batch.StampSize:])
}

func isWholeBatch(piece []byte) bool {
	if len(piece) < wire.SplitBytes {
		return false
	}
	if _, intact := batch.StampOf(piece); !intact {
		return false
	}
	size, err := batch.SizeOf(piece)
	return err == nil && size == len(piece)
}

// crcShifts[i] is x^(8 * 2^i). The highest bit of a word is the coefficient of x^0.
var crcShifts = func() (shifts [32]uint32) {
	shifts[0] = 1 << (31 - 8)
	for i := 1; i < len(shifts); i++ {
		shifts[i] = multiplyCRC(shifts[i-1], shifts[i-1])
	}
	return shifts
}()

// multiplyCRC multiplies two polynomials over GF(2), modulo the CRC-32C polynomial.
func multiplyCRC(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
