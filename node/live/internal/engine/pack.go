package engine

import (
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// zstdEncoder serves a node's two concurrent compactions. Like the decoder, it is not created on first use.
// With the default window it would keep 16 MiB for good.
var zstdEncoder = func() *zstd.Encoder {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
	if err != nil {
		panic(err) // the options are constant
	}
	e.EncodeAll(nil, nil) // creates its channel
	return e
}()

// Pack implements core.Config.Pack.
func Pack(dst, raw []byte) []byte { return zstdEncoder.EncodeAll(raw, dst) }

// PackS2 appends raw in the format batch.S2.
func PackS2(dst, raw []byte) []byte { return append(dst, s2.Encode(dst[len(dst):cap(dst)], raw)...) }
