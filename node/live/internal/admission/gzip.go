package admission

import (
	"bytes"
	"context"
	"io"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectgzip"

	"github.com/tapedeck/tapedeck/core/model"
)

// gzipMarker precedes a message that is still compressed. Neither protobuf nor JSON can start with it.
const gzipMarker = "\x07gzip"

var gzip = connectgzip.New()

// deferredGzip leaves decompression to Unpack. A compressor does not know its request, so it could not charge
// the output to the client.
type deferredGzip struct{ connect.Compressor }

// Gzip returns the compressor for a server whose codecs call Unpack.
func Gzip() connect.Compressor { return deferredGzip{gzip} }

// Decompress implements connect.Compressor.
func (deferredGzip) Decompress(src io.Reader) (io.ReadCloser, error) {
	return io.NopCloser(io.MultiReader(strings.NewReader(gzipMarker), src)), nil
}

// Unpack returns a message as its codec needs it, whether or not it has passed through Gzip.
func Unpack(ctx context.Context, data []byte) ([]byte, error) {
	if compressed, ok := bytes.CutPrefix(data, []byte(gzipMarker)); ok {
		return Inflate(ctx, compressed)
	}
	return data, nil
}

// Inflate decompresses a message, and charges the output to the request of ctx as it grows.
func Inflate(ctx context.Context, compressed []byte) ([]byte, error) {
	plain, err := gzip.Decompress(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	output := io.LimitReader(plain, ReadMaxBytes+1)
	if x := bodyOf(ctx); x != nil {
		output = &inflating{Reader: output, body: x, prepaid: len(compressed)}
	}
	data, err := io.ReadAll(output)
	if len(data) > ReadMaxBytes {
		return nil, RequestTooLong()
	}
	return data, err
}

// inflating charges the bytes by which a message exceeds its compressed form.
type inflating struct {
	io.Reader
	body    *body
	prepaid int
}

// Read implements io.Reader.
func (r *inflating) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	covered := min(n, r.prepaid)
	r.prepaid -= covered
	if refusal := r.body.charge(n - covered); refusal != nil {
		return n, refusal
	}
	return n, err
}

// RequestTooLong refuses a request that was not read, so its topic is unknown.
func RequestTooLong() *model.Error {
	return model.Invalid("request", "is too long; at most %d bytes are allowed: send it in parts "+
		"(topics with large messages allow %d)", model.MaxRequestBytes, model.MaxLargeRequestBytes)
}
