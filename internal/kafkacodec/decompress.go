package kafkacodec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/tapedeck/tapedeck/core/kafka"
)

// The Java client frames snappy blocks: a magic number and two versions, then each block after its length.
const (
	xerialMagic  = "\x82SNAPPY\x00"
	xerialHeader = xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01"
)

const (
	// maxZstdWindow is the largest window that the reference library can write. Streams declare up to 128 MiB at the
	// highest level, however short they are. The window takes no memory here, because the output buffer serves as it.
	maxZstdWindow = 1 << 31
	// slackBytes follow the limit in a buffer, so that a decoder can find the end of its input or the excess.
	slackBytes = 2 * bytes.MinRead
	// maxReusedBytes is the size up to which buffers are reused.
	maxReusedBytes = 4 << 20
)

var (
	// ErrAboveLimit says that a batch needs a higher limit.
	ErrAboveLimit = kafka.Errorf(kafka.MessageTooLarge, "the batch is larger than expected")

	errTooLarge = errors.New("too large")
)

// zstdDecoder is not created on first use, because its channel must not belong to a testing/synctest bubble.
// The constructor fails only for invalid options.
var zstdDecoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderConcurrency(0),
	zstd.WithDecodeAllCapLimit(true))

var (
	// gzipReaders are reused, because a new one is far larger than a small batch.
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	buffers     = sync.Pool{New: func() any { return new([]byte) }}
)

// ExpectedSize returns the likely size of a batch's records after decompression. The sizes that the formats
// declare are optional, and can be wrong.
func ExpectedSize(c kafka.Compression, compressed []byte) int {
	const usualRatio, zstdRatio, highestRatio = 8, 16, 1024
	size := usualRatio * len(compressed)
	var frame zstd.Header
	switch {
	case c == kafka.Uncompressed:
		return len(compressed)
	case c == kafka.Gzip && len(compressed) >= 4:
		size = int(binary.LittleEndian.Uint32(compressed[len(compressed)-4:]))
	case c == kafka.Zstd && frame.Decode(compressed) == nil && frame.HasFCS:
		size = int(min(frame.FrameContentSize, kafka.MaxBatchBytes))
	case c == kafka.Zstd: // Java's client declares no size
		size = zstdRatio * len(compressed)
	}
	return max(1, min(size, highestRatio*len(compressed), kafka.MaxBatchBytes))
}

// NextLimit returns the limit to try after ErrAboveLimit.
func NextLimit(limit int) int { return min(4*limit, kafka.MaxBatchBytes) }

// Unpack implements batch.Unpack for batch.Kafka.
func Unpack(body []byte, rawSize int) ([]byte, error) {
	d := Decompressor{Limit: kafka.RecordsBytes(body)}
	defer d.Release()
	return kafka.Unpack(body, rawSize, d.Decompress)
}

// Decompressor decompresses into a buffer of Limit bytes.
type Decompressor struct {
	Limit  int
	buffer *[]byte
}

// Decompress implements kafka.Decompress. If the records exceed the limit, it fails with ErrAboveLimit, unless there
// is no higher limit. The result is valid until the next call of a method.
func (d *Decompressor) Decompress(c kafka.Compression, compressed []byte) ([]byte, *kafka.Error) {
	if d.buffer == nil {
		d.buffer = buffers.Get().(*[]byte)
	}
	room := d.Limit + slackBytes
	if cap(*d.buffer) < room {
		*d.buffer = make([]byte, room)
	}
	raw, err := decode((*d.buffer)[:0:room], c, compressed)
	tooLarge := errors.Is(err, errTooLarge) || len(raw) > d.Limit
	switch {
	case tooLarge && d.Limit < kafka.MaxBatchBytes:
		return nil, ErrAboveLimit
	case tooLarge:
		return nil, kafka.Errorf(kafka.MessageTooLarge, "the batch decompresses to more than %d bytes", d.Limit)
	case err != nil:
		return nil, kafka.Errorf(kafka.InvalidRecord, "cannot decompress the batch: %v", err)
	}
	return raw, nil
}

// Release gives up the buffer.
func (d *Decompressor) Release() {
	if d.buffer != nil && cap(*d.buffer) <= maxReusedBytes {
		buffers.Put(d.buffer)
	}
	d.buffer = nil
}

// decode fills dst, and never grows it.
func decode(dst []byte, c kafka.Compression, compressed []byte) ([]byte, error) {
	switch c {
	case kafka.Gzip:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		source := bytes.NewReader(compressed)
		defer source.Reset(nil) // the pool must not keep the request alive
		if err := r.Reset(source); err != nil {
			return nil, err
		}
		return readAll(dst, r)
	case kafka.Snappy:
		return decodeSnappy(dst, compressed)
	case kafka.LZ4:
		r := lz4.NewReader(bytes.NewReader(compressed))
		defer r.Reset(nil) // returns its block buffers to their pool
		return readAll(dst, r)
	case kafka.Zstd:
		return decodeZstd(dst, compressed)
	}
	return nil, fmt.Errorf("compression type %d is unknown", c)
}

func readAll(dst []byte, r io.Reader) ([]byte, error) {
	raw := bytes.NewBuffer(dst)
	_, err := raw.ReadFrom(io.LimitReader(r, int64(cap(dst)-bytes.MinRead)))
	return raw.Bytes(), err
}

func decodeZstd(dst, compressed []byte) ([]byte, error) {
	raw, err := zstdDecoder.DecodeAll(compressed, dst)
	// The library has no error value for a block that ends beyond the buffer.
	overflows := err != nil && strings.HasPrefix(err.Error(), "output bigger than max block size")
	if overflows || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return nil, errTooLarge
	}
	return raw, err
}

func decodeSnappy(dst, data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, []byte(xerialMagic)) {
		return appendSnappyBlock(dst, data)
	}
	in := cursor{rest: data}
	for in.more() {
		startsStream := len(in.rest) >= len(xerialHeader) && bytes.HasPrefix(in.rest, []byte(xerialMagic))
		if startsStream { // streams can be concatenated
			in.take(len(xerialHeader))
			continue
		}
		var err error
		if dst, err = appendSnappyBlock(dst, in.xerialBlock()); err != nil { // a missing block is invalid
			return nil, err
		}
	}
	return dst, nil
}

func appendSnappyBlock(dst, block []byte) ([]byte, error) {
	size, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if size > cap(dst)-len(dst) {
		return nil, errTooLarge
	}
	_, err = s2.Decode(dst[len(dst):len(dst)+size], block)
	return dst[:len(dst)+size], err
}
