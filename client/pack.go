package client

import (
	"fmt"
	"runtime"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/internal/kafkacodec"
)

// Compression is how a producer packs its batches, once: the broker stores them
// as they are, subscribers unpack.
type Compression uint8

// Compressions.
const (
	NoCompression Compression = iota
	Zstd                      // small
	S2                        // fast
)

// maxRawBytes bounds what a batch may say it unpacks to.
const maxRawBytes = 64 << 20

// maxEncoders limits the batches that are compressed at once. Each encoder takes about 256 KiB.
const maxEncoders = 16

// The codecs contain channels. If they were created on first use, they could belong to one
// testing/synctest bubble, and any use outside it would crash the process.
var (
	encoder, errEncoder = newEncoder()
	decoder, errDecoder = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxRawBytes), zstd.WithDecodeAllCapLimit(true))
)

func newEncoder() (*zstd.Encoder, error) {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxEncoders)))
	if err == nil {
		e.EncodeAll(nil, nil) // creates the channel
	}
	return e, err
}

// packer gives the batch format's number and function of a compression.
func packer(c Compression) (batch.Compression, func(dst, raw []byte) []byte, error) {
	switch c {
	case NoCompression:
		return batch.None, nil, nil
	case S2:
		return batch.S2, func(dst, raw []byte) []byte { return append(dst, s2.Encode(nil, raw)...) }, nil
	case Zstd:
		if errEncoder != nil {
			return 0, nil, fmt.Errorf("set up zstd: %w", errEncoder)
		}
		return batch.Zstd, func(dst, raw []byte) []byte { return encoder.EncodeAll(raw, dst) }, nil
	}
	return 0, nil, fmt.Errorf("compression %d is unknown", c)
}

// unpack implements batch.Unpack.
func unpack(c batch.Compression, packed []byte, rawSize int) ([]byte, error) {
	if rawSize > maxRawBytes {
		return nil, fmt.Errorf("the batch decompresses to %d bytes; the maximum is %d", rawSize, maxRawBytes)
	}
	var raw []byte
	switch c {
	case batch.S2:
		n, err := s2.DecodedLen(packed)
		if err != nil || n != rawSize {
			return nil, fmt.Errorf("the s2 header declares %d bytes, but the batch declares %d (%v)", n, rawSize, err)
		}
		if raw, err = s2.Decode(make([]byte, 0, rawSize), packed); err != nil {
			return nil, err
		}
	case batch.Zstd:
		if errDecoder != nil {
			return nil, fmt.Errorf("set up zstd: %w", errDecoder)
		}
		var err error
		if raw, err = decoder.DecodeAll(packed, make([]byte, 0, rawSize)); err != nil {
			return nil, err
		}
	case batch.Kafka:
		return kafkacodec.Unpack(packed, rawSize)
	default:
		return nil, fmt.Errorf("compression %d is unknown to this client", c)
	}
	if len(raw) != rawSize {
		return nil, fmt.Errorf("decompressed to %d bytes, but the batch declares %d", len(raw), rawSize)
	}
	return raw, nil
}
