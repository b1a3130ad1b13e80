package kafkaapi

import (
	"github.com/klauspost/compress/zstd"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// zstdEncoder is not created on first use, because its channel must not belong to a testing/synctest bubble.
var zstdEncoder = newZstdEncoder()

func newZstdEncoder() *zstd.Encoder {
	// It fails only for invalid options.
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20),
		zstd.WithEncoderConcurrency(maxTranscoders), zstd.WithLowerEncoderMem(true))
	e.EncodeAll([]byte{0}, nil) // creates the channel
	return e
}

// nativeCompression returns the codec that is closest to a producer's choice, for a batch that is not stored as it is.
func nativeCompression(c kafka.Compression) (batch.Compression, func(dst, raw []byte) []byte) {
	switch c {
	case kafka.Uncompressed:
		return batch.None, nil
	case kafka.Snappy, kafka.LZ4:
		return batch.S2, engine.PackS2
	}
	return batch.Zstd, func(dst, raw []byte) []byte { return zstdEncoder.EncodeAll(raw, dst) }
}
