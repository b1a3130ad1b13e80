package kafkacodec

import (
	"bytes"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// gzipLevel is a fast one, because a node compresses for each consumer.
const gzipLevel = 2

var gzipWriters = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzipLevel) // the level is valid
	return w
}}

// Gzip implements kafka.Compress.
func Gzip(dst, raw []byte) []byte {
	w := gzipWriters.Get().(*gzip.Writer)
	defer gzipWriters.Put(w)
	out := bytes.NewBuffer(dst)
	w.Reset(out)
	// Writes to memory do not fail.
	_, _ = w.Write(raw)
	_ = w.Close()
	dst = out.Bytes()
	*out = bytes.Buffer{} // the pool must not keep the result alive
	return dst
}
