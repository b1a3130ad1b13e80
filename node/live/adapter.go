package live

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/httpapi"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// Adapter serves another client API on a node's port by translating it into calls of a Backend.
// The node's authentication, memory limits, request metrics and graceful shutdown apply to it.
type Adapter = httpapi.Adapter

// Route maps a JSON request to a unary method of an Adapter.
type Route = httpapi.Route

// adapter calls cfg.Adapter, if it is set.
func (cfg Config) adapter(d *services.Dispatcher) Adapter {
	if cfg.Adapter == nil {
		return Adapter{}
	}
	return cfg.Adapter(Backend{d})
}

// Backend is an Adapter's access to its node.
type Backend struct{ dispatcher *services.Dispatcher }

// Call executes a request as the principal of ctx, which must derive from a handler's context.
// wait is the duration of a long poll, or 0.
func (b Backend) Call(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error) {
	if b.dispatcher.Guard.Enabled() && access.SessionOf(ctx) == nil {
		return nil, model.Errorf(model.Unauthenticated, "the request was not authenticated")
	}
	return b.dispatcher.Call(ctx, c, wait)
}

// NodeCount returns the number of nodes in the cluster, reachable or not, or 0 if that is unknown.
// It needs no permission.
func (b Backend) NodeCount() int { return b.dispatcher.NodeCount() }

// Principal returns the name of the caller, or "" if authentication is off.
func (Backend) Principal(ctx context.Context) string {
	if s := access.SessionOf(ctx); s != nil {
		return s.Principal
	}
	return ""
}

// Rules returns the caller's rules as this node knows them. Without authentication they allow everything.
func (b Backend) Rules(ctx context.Context) (auth.Rules, *model.Error) {
	return b.dispatcher.Rules(ctx)
}

// RecordRefusal logs an error that ends a consumer of the subscription with an alias, which need not exist. The
// subscription's description then shows the error.
func (b Backend) RecordRefusal(ctx context.Context, alias string, err *model.Error) {
	b.dispatcher.RecordRefusal(ctx, services.RefusalCause{Reason: err.Message, PubSubName: alias}, false,
		clientinfo.Of(ctx))
}

// BoundWait shortens a long poll so that it ends before the deadline of ctx.
func (Backend) BoundWait(ctx context.Context, wait time.Duration) time.Duration {
	return engine.BoundWait(ctx, wait)
}

// ReadLimitFor reduces the MaxBytes of a pull to the memory that the node has for the caller of ctx.
func (b Backend) ReadLimitFor(ctx context.Context, maxBytes uint32) uint32 {
	return b.dispatcher.Control.ReadLimit(ctx, maxBytes)
}

// Decode calls build, which decodes the batches of ranges, once the node has memory for the result.
func (b Backend) Decode(ctx context.Context, ranges []call.PulledRange, build func() *model.Error) *model.Error {
	_, err := admission.WithSlot(ctx, b.dispatcher.Control, admission.Decoded, ranges,
		func() (*struct{}, *model.Error) { return nil, build() })
	return err
}

// NewSlicer returns a slicer for use inside Decode. It shares the node's cache of decompressed batches.
func (b Backend) NewSlicer() *batch.Slicer {
	return &batch.Slicer{Unpack: b.dispatcher.Control.Decoder.Unpack}
}

// RPCError converts an error of the core to a *connect.Error with details.
func (b Backend) RPCError(err *model.Error) error { return b.dispatcher.WireError(err) }

// PageRequest is a list request with optional paging.
type PageRequest interface {
	GetPageSize() int32
	GetPageToken() string
}

// ErrorDomain is ErrorInfo's domain in every error of a broker.
const ErrorDomain = services.ErrorDomain

// Page returns the items that req asks for, in key order, and the token of the next page if
// there is one. Without paging fields it returns items unchanged. A token is valid on every node.
func Page[T any](req PageRequest, list string, items []T, key func(*T) string) ([]T, *string, *model.Error) {
	return services.Page(req, list, items, key)
}

// CatalogPage selects the topics or subscriptions that Page needs for req, so that a call need not list all.
func CatalogPage[T any](req PageRequest, list string, order call.Order[T]) call.CatalogPage[T] {
	return services.CatalogPage(req, list, order)
}

// DecodeBatch returns the messages of a batch in any compression that a node accepts.
func DecodeBatch(v batch.View) ([]batch.Message, error) { return v.Messages(admission.UncachedDecoder) }

// NewSlicer returns a batch.Slicer for every compression that a node accepts. An Adapter uses Backend.NewSlicer.
func NewSlicer() *batch.Slicer { return &batch.Slicer{Unpack: admission.UncachedDecoder} }

// RouteClient returns the client's address if ctx, as passed to Config.InterceptContext, belongs to a request to a
// plain HTTP route, such as an adapter's, and otherwise "". The CallInfo of such a request has no address.
func RouteClient(ctx context.Context) string { return httpapi.RouteClient(ctx) }
