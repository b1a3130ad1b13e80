package admission

import (
	"context"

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
	// ListEntryBytes and mapEntryBytes estimate the memory per entry while a request is served.
	ListEntryBytes = 384
	mapEntryBytes  = 64
	// An adapter rewrites JSON of up to maxRewrittenBytes. Each byte can be a token, which takes rewriteFactor bytes.
	maxRewrittenBytes = 64 << 10
	rewriteFactor     = 128
)

// decodedOverhead estimates the memory that a request needs beyond its encoded size.
// The error is a *model.Error.
func decodedOverhead(data []byte, msg any, isJSON bool) (int, error) {
	m, ok := msg.(proto.Message)
	if !ok || len(data) < prescanBytes {
		return 0, nil
	}
	var e entries
	if isJSON {
		e.countJSON(data)
		e.countPaths(data, m.ProtoReflect().Descriptor())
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
	return e.list*ListEntryBytes + e.maps*mapEntryBytes, nil
}

// AdmitBody checks an HTTP request before it is decoded, and charges what it expands to
// against the node's request budget until the request ends.
func AdmitBody(ctx context.Context, data []byte, msg any, isJSON bool) error {
	overhead, err := decodedOverhead(data, msg, isJSON)
	x := bodyOf(ctx)
	if err != nil || x == nil {
		return err
	}
	return x.take(min(overhead, x.of.control.maxOverhead()))
}

// AdmitRewrite authorizes and charges the rewriting of a JSON body, until release is called.
func AdmitRewrite(ctx context.Context, data []byte) (release func(), err error) {
	x := bodyOf(ctx)
	if x == nil {
		return func() {}, nil
	}
	charge := min(len(data), maxRewrittenBytes) * rewriteFactor
	if err := x.take(charge); err != nil {
		return nil, err
	}
	return func() { x.hold.Return(charge) }, nil
}

// admitFrame is AdmitBody for calls on upgraded connections.
func (c *Control) admitFrame(data []byte, msg any) (int, error) {
	overhead, err := decodedOverhead(data, msg, false)
	return min(overhead, c.maxOverhead()), err
}

// maxOverhead caps the charge for decoding a request, so that any valid request fits on an idle node.
func (c *Control) maxOverhead() int {
	return max(0, min(int(c.Budgets.RequestBytes/2), c.Requests.Largest()-ReadMaxBytes))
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
