package kafkatest

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The compression types in a batch's attributes.
const (
	typeGzip = 1 + iota
	typeSnappy
	typeLZ4
	typeZstd
)

// Codec is an encoding that producers use.
type Codec struct {
	Name     string
	Type     int16
	Compress func([]byte) []byte
}

// Codecs returns all of them.
func Codecs() []Codec {
	return []Codec{
		{"gzip", typeGzip, stream(func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) })},
		{"snappy", typeSnappy, func(raw []byte) []byte { return s2.EncodeSnappy(nil, raw) }},
		{"xerial", typeSnappy, frameSnappy},
		{"lz4", typeLZ4, stream(func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) })},
		{"zstd", typeZstd, stream(func(w io.Writer) io.WriteCloser { z, _ := zstd.NewWriter(w); return z })},
	}
}

// Batch encodes and compresses records, without a producer.
func (c Codec) Batch(firstTimestamp int64, records ...kmsg.Record) []byte {
	return Batch(kmsg.RecordBatch{ProducerID: -1, Attributes: c.Type, FirstTimestamp: firstTimestamp}, c.Compress,
		records...)
}

// frameSnappy writes at least two blocks in the framing of Java's client.
func frameSnappy(raw []byte) []byte {
	out := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
	for part := range slices.Chunk(raw, max(1, min(len(raw)/2, 32<<10))) {
		block := s2.EncodeSnappy(nil, part)
		out = append(binary.BigEndian.AppendUint32(out, uint32(len(block))), block...)
	}
	return out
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

func decompress(b *kmsg.RecordBatch) ([]byte, error) {
	source := bytes.NewReader(b.Records)
	switch b.Attributes & 7 {
	case typeGzip:
		r, err := gzip.NewReader(source)
		if err != nil {
			return nil, err
		}
		return io.ReadAll(r)
	case typeSnappy:
		return xerial.Decode(b.Records)
	case typeLZ4:
		return io.ReadAll(lz4.NewReader(source))
	case typeZstd:
		r, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(r)
	}
	return b.Records, nil
}
