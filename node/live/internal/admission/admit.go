package admission

import (
	"context"
	"io"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectgzip"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Limits that apply to requests before or while they are decoded.
const (
	// maxPublishMessages is how many empty messages fit into model.MaxRequestBytes.
	maxPublishMessages = model.MaxRequestBytes / batch.Overhead
	// maxListEntries bounds the offsets, deliveries and partitions of any other request.
	// The core handles them in one step.
	maxListEntries = 1 << 18
	// maxTextBytes bounds names and filters, which the core quotes in errors and replicates.
	maxTextBytes = 64 << 10
	// Requests below prescanBytes cannot expand to more than a connection's buffers hold.
	prescanBytes = 1 << 10
	// Estimated memory per entry while a request is served.
	listEntryBytes = 384
	mapEntryBytes  = 64
)

// decodedOverhead estimates the memory that a request needs beyond its encoded size.
// The error is a *model.Error.
func decodedOverhead(data []byte, msg any, isJSON bool) (int64, error) {
	m, ok := msg.(proto.Message)
	if !ok || len(data) < prescanBytes {
		return 0, nil
	}
	var e entries
	if isJSON {
		e.countJSON(data)
	} else {
		e.countProto(data, m.ProtoReflect().Descriptor())
	}
	field, limit := "request", maxListEntries
	if _, ok := m.(*tapedeckv1.PublishRequest); ok {
		field, limit = "messages", maxPublishMessages
	}
	if e.list > limit {
		return 0, model.Invalid(field, "has %d list entries; at most %d are allowed: send it in parts", e.list, limit)
	}
	return int64(e.list)*listEntryBytes + int64(e.maps)*mapEntryBytes, nil
}

// AdmitBody checks an HTTP request before it is decoded, and charges what it expands to
// against the node's request budget until the request ends.
func AdmitBody(ctx context.Context, data []byte, msg any, isJSON bool) error {
	overhead, err := decodedOverhead(data, msg, isJSON)
	x, ok := ctx.Value(bodyKey{}).(*body)
	if err != nil || !ok {
		return err
	}
	inflated := max(0, int64(len(data))-x.bytes) // by gzip
	overhead = min(overhead, x.of.taken.maxOverhead())
	x.bytes, x.overhead = x.bytes+inflated, x.overhead+overhead
	return x.of.taken.take(inflated+overhead, x.bytes+x.overhead)
}

// admitFrame is AdmitBody for calls on upgraded connections.
func (c *Control) admitFrame(data []byte, msg any) (int, error) {
	overhead, err := decodedOverhead(data, msg, false)
	return int(min(overhead, c.Requests.maxOverhead())), err
}

// chargedCompressor charges output against the request budget while it decompresses.
type chargedCompressor struct {
	connect.Compressor
	control *Control
}

// Gzip returns a compressor that charges its output against the request budget.
func (c *Control) Gzip() connect.Compressor { return chargedCompressor{connectgzip.New(), c} }

// Decompress implements connect.Compressor.
func (c chargedCompressor) Decompress(src io.Reader) (io.ReadCloser, error) {
	r, err := c.Compressor.Decompress(src)
	if err != nil {
		return nil, err
	}
	return &chargedReader{ReadCloser: r, control: c.control}, nil
}

type chargedReader struct {
	io.ReadCloser
	control *Control
	bytes   int64
}

// Read implements io.Reader.
func (r *chargedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.bytes += int64(n)
	if full := r.control.Requests.take(int64(n), r.bytes); full != nil {
		return n, full
	}
	return n, err
}

// Close implements io.Closer. From here on admitBody accounts for the output.
func (r *chargedReader) Close() error {
	r.control.Requests.Add(-r.bytes)
	return r.ReadCloser.Close()
}

// CheckTexts refuses a request with an oversized string field.
func CheckTexts(m proto.Message, size int) (err *model.Error) {
	if size <= maxTextBytes {
		return nil
	}
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Kind() == protoreflect.StringKind && !f.IsList() && len(v.String()) > maxTextBytes {
			err = model.Invalid(string(f.Name()), "has %d bytes, more than any name or filter may have", len(v.String()))
		}
		return err == nil
	})
	return err
}
