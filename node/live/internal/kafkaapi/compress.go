package kafkaapi

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// The Java client frames snappy blocks: a magic number and two versions, then each block after its length.
const (
	xerialMagic       = "\x82SNAPPY\x00"
	xerialHeaderBytes = 16
)

// maxZstdWindow is the largest window that the reference library can write. Streams declare up to 128 MiB at the
// highest level, however short they are. The window takes no memory here, because the output buffer serves as it.
const maxZstdWindow = 1 << 31

var (
	errTooLarge   = errors.New("too large")
	errAboveLimit = kafka.Errorf(kafka.MessageTooLarge, "the batch is larger than expected")
)

// These are not created on first use, because their channels must not belong to a testing/synctest bubble.
// The constructors fail only for invalid options.
var (
	zstdDecoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderConcurrency(0),
		zstd.WithDecodeAllCapLimit(true))
	zstdEncoder = newZstdEncoder()
)

func newZstdEncoder() *zstd.Encoder {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20),
		zstd.WithEncoderConcurrency(maxTranscoders), zstd.WithLowerEncoderMem(true))
	e.EncodeAll([]byte{0}, nil) // creates the channel
	return e
}

// gzipReaders are reused, because a new one is far larger than a small batch.
var gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}

// expectedSize returns the likely size of a batch's records after decompression. The sizes that the formats
// declare are optional, and can be wrong.
func expectedSize(c kafka.Compression, compressed []byte) int {
	const usualRatio, highestRatio = 8, 1024
	size := usualRatio * len(compressed)
	var frame zstd.Header
	switch {
	case c == kafka.Uncompressed:
		return len(compressed)
	case c == kafka.Gzip && len(compressed) >= 4:
		size = int(binary.LittleEndian.Uint32(compressed[len(compressed)-4:]))
	case c == kafka.Zstd && frame.Decode(compressed) == nil && frame.HasFCS:
		size = int(min(frame.FrameContentSize, kafka.MaxBatchBytes))
	}
	return max(1, min(size, highestRatio*len(compressed), kafka.MaxBatchBytes))
}

// decompressUpTo returns a kafka.Decompress that allocates limit bytes. If the records need more, it fails with
// errAboveLimit, or as kafka.Decompress says if there is no higher limit.
func decompressUpTo(limit int) kafka.Decompress {
	return func(c kafka.Compression, compressed []byte) ([]byte, *kafka.Error) {
		raw, err := decode(c, compressed, limit)
		tooLarge := errors.Is(err, errTooLarge)
		switch {
		case tooLarge && limit < kafka.MaxBatchBytes:
			return nil, errAboveLimit
		case tooLarge:
			return nil, kafka.Errorf(kafka.MessageTooLarge, "the batch decompresses to more than %d bytes", limit)
		case err != nil:
			return nil, kafka.Errorf(kafka.InvalidRecord, "cannot decompress the batch: %v", err)
		}
		return raw, nil
	}
}

func decode(c kafka.Compression, compressed []byte, limit int) ([]byte, error) {
	switch c {
	case kafka.Gzip:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		source := bytes.NewReader(compressed)
		defer source.Reset(nil) // the pool must not keep the request alive
		if err := r.Reset(source); err != nil {
			return nil, err
		}
		return readLimited(r, limit)
	case kafka.Snappy:
		return decodeSnappy(compressed, limit)
	case kafka.LZ4:
		r := lz4.NewReader(bytes.NewReader(compressed))
		defer r.Reset(nil) // returns its block buffers to their pool
		return readLimited(r, limit)
	}
	raw, err := zstdDecoder.DecodeAll(compressed, make([]byte, 0, limit))
	// The library has no error value for a block that ends beyond the buffer.
	overflows := err != nil && strings.HasPrefix(err.Error(), "output bigger than max block size")
	if overflows || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return nil, errTooLarge
	}
	return raw, err
}

func readLimited(r io.Reader, limit int) ([]byte, error) {
	raw := bytes.NewBuffer(make([]byte, 0, limit+1+bytes.MinRead))
	_, err := raw.ReadFrom(io.LimitReader(r, int64(limit)+1))
	if raw.Len() > limit {
		return nil, errTooLarge
	}
	return raw.Bytes(), err
}

func decodeSnappy(data []byte, limit int) (raw []byte, err error) {
	if !bytes.HasPrefix(data, []byte(xerialMagic)) {
		return appendSnappyBlock(nil, data, limit)
	}
	s := scanner{rest: data}
	for len(s.rest) > 0 && err == nil {
		startsStream := len(s.rest) >= xerialHeaderBytes && bytes.HasPrefix(s.rest, []byte(xerialMagic))
		if startsStream { // streams can be concatenated
			s.take(xerialHeaderBytes)
			continue
		}
		raw, err = appendSnappyBlock(raw, s.take(s.int32()), limit) // a missing block is invalid
	}
	return raw, err
}

func appendSnappyBlock(dst, block []byte, limit int) ([]byte, error) {
	size, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if len(dst)+size > limit {
		return nil, errTooLarge
	}
	dst = slices.Grow(dst, size)
	_, err = s2.Decode(dst[len(dst):len(dst)+size], block)
	return dst[:len(dst)+size], err
}

// storedCompression returns the native codec that is closest to a producer's choice.
func storedCompression(c kafka.Compression) (batch.Compression, func(dst, raw []byte) []byte) {
	switch c {
	case kafka.Uncompressed:
		return batch.None, nil
	case kafka.Snappy, kafka.LZ4:
		return batch.S2, func(dst, raw []byte) []byte { return append(dst, s2.Encode(nil, raw)...) }
	}
	return batch.Zstd, func(dst, raw []byte) []byte { return zstdEncoder.EncodeAll(raw, dst) }
}
