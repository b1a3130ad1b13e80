package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"

	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// noResponseCompression is a size that no response reaches.
const noResponseCompression = 1 << 30

const maxJSONErrorBytes = 400

// compactJSON writes the same bytes for the same message: protobuf's own writer
// puts spaces in at random.
type compactJSON struct{ *connectproto.JSONCodec }

// UnmarshalRead implements connect.Codec. An error says how to write what was
// written in another way.
func (c compactJSON) UnmarshalRead(ctx context.Context, src io.Reader, msg any) error {
	text, err := readAll(ctx, src)
	if err == nil {
		err = admission.AdmitBody(ctx, text, msg, true)
	}
	if err != nil {
		return err
	}
	if err = c.JSONCodec.UnmarshalRead(ctx, bytes.NewBuffer(text), msg); err == nil {
		return nil
	}
	err = errors.New(errtext.Escape(errtext.Shorten(err.Error(), maxJSONErrorBytes), "")) // it quotes the input
	explained := explainJSON(err, msg, text)
	for _, h := range jsonHints {
		if strings.Contains(err.Error(), h.sign) {
			return fmt.Errorf("%w; %s", explained, h.hint)
		}
	}
	return explained
}

// jsonHints are by what is found in the library's error.
var jsonHints = []struct{ sign, hint string }{
	{"google.protobuf.Duration", "write a duration in seconds with the suffix s, such as \"1.5s\" or \"36000s\""},
	{"google.protobuf.Timestamp", "write a timestamp in RFC 3339 format, such as \"2026-01-31T12:00:00Z\""},
	{"unexpected token", "durations, timestamps and bytes are JSON strings: \"1.5s\", \"2026-01-31T12:00:00Z\", base64"},
	{"bytes field", "bytes are written in base64: echo -n TEXT | base64"},
	{"illegal base64", "bytes are written in base64: echo -n TEXT | base64"},
}

// MarshalWrite implements connect.Codec.
func (c compactJSON) MarshalWrite(ctx context.Context, dst io.Writer, msg any) error {
	return c.MarshalWriteStable(ctx, dst, msg)
}

// jsonCodec shows default values and leaves absent messages out. A field it does
// not know is an error: who writes JSON by hand should learn of a slip.
func jsonCodec() compactJSON {
	c := connectproto.NewJSONCodec()
	c.MarshalOptions.EmitDefaultValues = true
	c.UnmarshalOptions.DiscardUnknown = false
	return compactJSON{c}
}

// options are the services': gzip is taken from clients but never sent, since
// compressing every answer costs more than the wire.
func (s *Server) options() []connecthttp.Option {
	return []connecthttp.Option{
		connecthttp.WithCodecs(binaryCodec{connectproto.NewBinaryCodec()}, jsonCodec()),
		connecthttp.WithCompressors(admission.Gzip()),
		connecthttp.WithCompressMinBytes(noResponseCompression),
		connecthttp.WithReadMaxBytes(admission.ReadMaxBytes),
	}
}

// readAll returns the decompressed message. It makes no copy if the transport has buffered it.
func readAll(ctx context.Context, src io.Reader) ([]byte, error) {
	if b, ok := src.(*bytes.Buffer); ok {
		return admission.Unpack(ctx, b.Next(b.Len()))
	}
	data, err := io.ReadAll(src)
	if err != nil {
		return nil, err
	}
	return admission.Unpack(ctx, data)
}

// binaryCodec admits requests before it decodes them.
type binaryCodec struct{ *connectproto.BinaryCodec }

// UnmarshalRead implements connect.Codec.
func (c binaryCodec) UnmarshalRead(ctx context.Context, src io.Reader, msg any) error {
	data, err := readAll(ctx, src)
	if err == nil {
		err = admission.AdmitBody(ctx, data, msg, false)
	}
	if err != nil {
		return err
	}
	return c.BinaryCodec.UnmarshalRead(ctx, bytes.NewBuffer(data), msg)
}
