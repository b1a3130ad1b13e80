package kafkaapi

import (
	"bytes"
	"errors"
	"io"
	"slices"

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

var errTooLarge = errors.New("too large")

// These are not created on first use, because their channels must not belong to a testing/synctest bubble.
// The constructors fail only for invalid options.
var (
	zstdDecoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(kafka.MaxBatchBytes), zstd.WithDecoderConcurrency(0))
	zstdEncoder    = newZstdEncoder()
)

func newZstdEncoder() *zstd.Encoder {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20),
		zstd.WithEncoderConcurrency(maxTranscoders), zstd.WithLowerEncoderMem(true))
	e.EncodeAll([]byte{0}, nil) // creates the channel
	return e
}

// decompress implements kafka.Decompress.
func decompress(c kafka.Compression, compressed []byte) (raw []byte, failure *kafka.Error) {
	var err error
	switch c {
	case kafka.Gzip:
		var r io.Reader
		if r, err = gzip.NewReader(bytes.NewReader(compressed)); err == nil {
			raw, err = readLimited(r)
		}
	case kafka.Snappy:
		raw, err = decodeSnappy(compressed)
	case kafka.LZ4:
		raw, err = readLimited(lz4.NewReader(bytes.NewReader(compressed)))
	default:
		raw, err = zstdDecoder.DecodeAll(compressed, nil)
	}
	switch {
	case errors.Is(err, errTooLarge), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, kafka.Errorf(kafka.MessageTooLarge, "the batch decompresses to more than %d bytes", kafka.MaxBatchBytes)
	case err != nil:
		return nil, kafka.Errorf(kafka.InvalidRecord, "cannot decompress the batch: %v", err)
	}
	return raw, nil
}

func readLimited(r io.Reader) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, kafka.MaxBatchBytes+1))
	if len(raw) > kafka.MaxBatchBytes {
		return nil, errTooLarge
	}
	return raw, err
}

func decodeSnappy(data []byte) (raw []byte, err error) {
	if !bytes.HasPrefix(data, []byte(xerialMagic)) {
		return appendSnappyBlock(nil, data)
	}
	s := scanner{rest: data}
	for s.take(xerialHeaderBytes); len(s.rest) > 0 && err == nil; {
		raw, err = appendSnappyBlock(raw, s.take(s.int32())) // a missing block is invalid
	}
	return raw, err
}

func appendSnappyBlock(dst, block []byte) ([]byte, error) {
	size, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if len(dst)+size > kafka.MaxBatchBytes {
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
