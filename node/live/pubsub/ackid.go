package pubsub

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ackID identifies one delivery of a message by replicated state only, so every node can serve it.
// No two subscriptions share a generation, which is how the core fences IDs of another one.
type ackID struct {
	call.PartitionOffset
	generation model.Generation
	delivery   uint64
}

const (
	ackIDVersion  = 1
	maxAckIDBytes = 1 + 4*binary.MaxVarintLen64 + crc32.Size
)

var (
	ackIDEncoding = base64.RawURLEncoding.Strict()
	castagnoli    = crc32.MakeTable(crc32.Castagnoli)
)

// ackIDCodec converts the ack IDs of one subscription. The text is base64 of a version byte,
// four varints and a checksum that also covers the subscription's name. The checksum catches
// mistakes; it is no access control. A codec is not safe for concurrent use.
type ackIDCodec struct {
	seed uint32
	buf  [maxAckIDBytes]byte
}

func newAckIDCodec(subscription string) *ackIDCodec {
	return &ackIDCodec{seed: crc32.Checksum([]byte(subscription), castagnoli)}
}

func (c *ackIDCodec) format(id ackID) string {
	b := append(c.buf[:0], ackIDVersion)
	for _, n := range [...]uint64{uint64(id.Partition), uint64(id.Offset), uint64(id.generation), id.delivery} {
		b = binary.AppendUvarint(b, n)
	}
	return ackIDEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.Update(c.seed, castagnoli, b)))
}

func (c *ackIDCodec) parse(text string) (ackID, bool) {
	if len(text) > ackIDEncoding.EncodedLen(maxAckIDBytes) {
		return ackID{}, false
	}
	size, err := ackIDEncoding.Decode(c.buf[:], []byte(text))
	end := size - crc32.Size
	if err != nil || end < 1 || c.buf[0] != ackIDVersion ||
		binary.BigEndian.Uint32(c.buf[end:]) != crc32.Update(c.seed, castagnoli, c.buf[:end]) {
		return ackID{}, false
	}
	var fields [4]uint64
	rest := c.buf[1:end]
	for i := range fields {
		if fields[i], size = binary.Uvarint(rest); size <= 0 {
			return ackID{}, false
		}
		rest = rest[size:]
	}
	position := call.PartitionOffset{Partition: model.Partition(fields[0]), Offset: model.Offset(fields[1])}
	return ackID{position, model.Generation(fields[2]), fields[3]}, len(rest) == 0 && fields[0] < model.MaxPartitions
}
