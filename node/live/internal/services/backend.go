package services

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// Backend is an Adapter's access to its node.
type Backend struct{ dispatcher *Dispatcher }

// Call executes a request as the principal of ctx, which must derive from a handler's context.
// wait is the duration of a long poll, or 0.
func (b Backend) Call(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error) {
	if b.dispatcher.Guard.Enabled() && access.SessionOf(ctx) == nil {
		return nil, model.Errorf(model.Unauthenticated, "the request was not authenticated")
	}
	return b.dispatcher.intercept(ctx, c, wait)
}

// NodeCount returns the number of nodes in the cluster, reachable or not, or 0 if that is unknown.
// It needs no permission.
func (b Backend) NodeCount() int {
	result, _ := b.dispatcher.Guard.Ask(b.dispatcher.Engine.Context(), &call.GetCluster{}, 0)
	if cluster, ok := result.(*call.GetClusterResult); ok {
		return len(cluster.Nodes)
	}
	return 0
}

// Principal returns the name of the caller, or "" if authentication is off.
func (Backend) Principal(ctx context.Context) string {
	if s := access.SessionOf(ctx); s != nil {
		return s.Principal
	}
	return ""
}

// Rules returns the caller's rules as this node knows them. Without authentication they allow everything.
func (b Backend) Rules(ctx context.Context) (auth.Rules, *model.Error) {
	if !b.dispatcher.Guard.Enabled() {
		return auth.Rules{{Permission: auth.Admin}}, nil
	}
	result, err := b.Call(ctx, &call.CheckAccess{Action: "Rules"}, 0)
	if err != nil {
		return nil, err
	}
	return result.(*auth.Policy).RulesOf(access.SessionOf(ctx).Caller), nil
}

// BoundWait shortens a long poll so that it ends before the deadline of ctx.
func (Backend) BoundWait(ctx context.Context, wait time.Duration) time.Duration {
	return engine.BoundWait(ctx, wait)
}

// ReadLimit reduces the MaxBytes of a pull to what the node has memory for.
func (b Backend) ReadLimit(maxBytes uint32) uint32 { return b.dispatcher.Control.ReadLimit(maxBytes) }

// Decode calls build, which decodes the batches of ranges, once the node has memory for the result.
func (b Backend) Decode(ctx context.Context, ranges []call.PulledRange, build func() *model.Error) *model.Error {
	_, err := admission.WithSlot(ctx, b.dispatcher.Control, false, ranges,
		func() (*struct{}, *model.Error) { return nil, build() })
	return err
}

// RPCError converts an error of the core to a *connect.Error with details.
func (b Backend) RPCError(err *model.Error) error { return b.dispatcher.WireError(err) }
