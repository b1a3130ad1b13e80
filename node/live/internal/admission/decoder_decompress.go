package admission

import (
	"fmt"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/internal/kafkacodec"
)

// maxRawBytes bounds what one batch may unpack to, so that a small request
// cannot take much memory.
const maxRawBytes = 64 << 20

// The decoder is not created on first use, because its channel must not belong to a testing/synctest bubble.
var zstdDecoder, errZstdDecoder = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxRawBytes),
	zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true)) // a body must not expand beyond what its header says

// UncachedDecoder implements batch.Unpack for tools that read each batch once, outside a node.
func UncachedDecoder(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if rawSize > maxRawBytes {
		return nil, fmt.Errorf("%d bytes exceed the limit of %d", rawSize, maxRawBytes)
	}
	var raw []byte
	switch c {
	case batch.Zstd:
		err := errZstdDecoder
		if err != nil {
			return nil, err
		}
		if raw, err = zstdDecoder.DecodeAll(packed, make([]byte, 0, rawSize)); err != nil {
			return nil, err
		}
	case batch.S2:
		size, err := s2.DecodedLen(packed)
		if err != nil || size != rawSize {
			return nil, fmt.Errorf("the body is not an s2 block of %d bytes (use the block format, not the stream format)",
				rawSize)
		}
		if raw, err = s2.Decode(make([]byte, rawSize), packed); err != nil {
			return nil, err
		}
	case batch.Kafka:
		return kafkacodec.Unpack(packed, rawSize)
	default:
		return nil, fmt.Errorf("compression %d is not known", c)
	}
	if len(raw) != rawSize {
		return nil, fmt.Errorf("decompressed to %d bytes; expected %d", len(raw), rawSize)
	}
	return raw, nil
}
