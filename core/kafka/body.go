package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/batch"
)

// The body of a stored batch with the compression batch.Kafka is
//
//	u32, little-endian   the size of the records after decompression
//	a Kafka batch        with the producer's compressed records
//
// The Kafka batch has the header that consumers get, apart from the base offset and the leader epoch, which its
// checksum does not cover. The body unpacks to the messages that DecodeBatch makes of the records.
const bodyPrefixBytes = 4

// appendBody corrects the header as Kafka does: consumers must use the records' timestamps, whatever attributes the
// producer has set. Like every batch that they get, it has no producer.
func (b *Batch) appendBody(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(b.RecordsBytes))
	start := len(dst)
	dst = append(dst, b.encoded...)
	h := batchHeader{compression: b.Compression, count: len(b.Messages), lastDelta: int64(len(b.Messages) - 1),
		baseTimestamp: int64(be.Uint64(b.encoded[atBaseTimestamp:])), maxTimestamp: b.maxTimestamp}
	h.write(dst[start:])
	return dst
}

// RecordsBytes returns the size of a body's records after decompression, which is at most MaxBatchBytes.
func RecordsBytes(body []byte) int {
	if len(body) < bodyPrefixBytes {
		return 0
	}
	return int(min(binary.LittleEndian.Uint32(body), MaxBatchBytes))
}

// Unpack implements batch.Unpack for batch.Kafka. The result does not alias that of decompress.
func Unpack(body []byte, rawSize int, decompress Decompress) ([]byte, error) {
	if len(body) < bodyPrefixBytes+headerBytes {
		return nil, errors.New("the body is too short for a Kafka batch")
	}
	encoded := body[bodyPrefixBytes:]
	codec, count, compressed := Outline(encoded)
	records, invalid := decompress(codec, compressed)
	if invalid != nil {
		return nil, errors.New(invalid.Message)
	}
	raw := make([]byte, 0, rawSize)
	d := recordDecoder{rest: records, baseTimestamp: int64(be.Uint64(encoded[atBaseTimestamp:]))}
	var m batch.Message
	for i := range count {
		if invalid := d.next(i, &m); invalid != nil {
			return nil, fmt.Errorf("record %d: %s", i, invalid.Message)
		}
		if len(raw)+m.Size() > rawSize {
			return nil, fmt.Errorf("the messages take more than %d bytes", rawSize)
		}
		raw = batch.AppendMessage(raw, &m)
	}
	return raw, nil
}
