package kafkaapi

import (
	"bytes"
	"compress/gzip"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/tapedeck/tapedeck/internal/kafka"
)

// Codecs are the encodings that producers use.
var Codecs = map[string]struct {
	Type     kafka.Compression
	Compress func([]byte) []byte
}{
	"gzip":   {kafka.Gzip, stream(func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) })},
	"lz4":    {kafka.LZ4, stream(func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) })},
	"zstd":   {kafka.Zstd, stream(func(w io.Writer) io.WriteCloser { z, _ := zstd.NewWriter(w); return z })},
	"snappy": {kafka.Snappy, func(raw []byte) []byte { return s2.EncodeSnappy(nil, raw) }},
	"framed snappy": {kafka.Snappy, func(raw []byte) []byte {
		out := []byte(xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01")
		for part := range slices.Chunk(raw, len(raw)/2) {
			block := s2.EncodeSnappy(nil, part)
			out = append(be.AppendUint32(out, uint32(len(block))), block...)
		}
		return out
	}},
}

func stream(open func(io.Writer) io.WriteCloser) func([]byte) []byte {
	return func(raw []byte) []byte {
		var out bytes.Buffer
		w := open(&out)
		_, _ = w.Write(raw)
		_ = w.Close()
		return out.Bytes()
	}
}
