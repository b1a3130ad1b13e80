package live

import (
	"context"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Adapter serves another client API on a node's port by translating it into calls of a Backend.
// The node's authentication, memory limits, request metrics and graceful shutdown apply to it.
type Adapter struct {
	// Methods are the RPCs. A handler must not respond with success before Backend.Call has
	// succeeded, because that is where permissions are checked.
	// The handler of a bidirectional stream may return while another goroutine waits in Receive.
	Methods []connect.Method

	// PathPrefix, if set, is the URL prefix of the adapter's JSON routes. It ends with a slash.
	PathPrefix string
	// Route resolves a request below PathPrefix.
	Route func(*http.Request) (Route, *model.Error)
	// Rewrite, if set, converts a body that could not be decoded as the given message to standard JSON.
	Rewrite func([]byte, protoreflect.MessageDescriptor) []byte
	// WriteError responds to a failed request below PathPrefix.
	WriteError func(http.ResponseWriter, *connect.Error)
}

// Backend is an Adapter's access to its node.
type Backend struct{ node *Node }

// Call executes a request as the principal of ctx, which must derive from a handler's context.
// wait is the duration of a long poll, or 0.
func (b Backend) Call(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error) {
	if b.node.auth != nil && sessionOf(ctx) == nil {
		return nil, model.Errorf(model.Unauthenticated, "the request was not authenticated")
	}
	return b.node.intercept(ctx, c, wait)
}

// NodeCount returns the number of nodes in the cluster, reachable or not, or 0 if that is unknown.
// It needs no permission.
func (b Backend) NodeCount() int {
	result, _ := b.node.ask(b.node.alive, &call.GetCluster{}, 0)
	if cluster, ok := result.(*call.GetClusterResult); ok {
		return len(cluster.Nodes)
	}
	return 0
}

// Principal returns the name of the caller, or "" if authentication is off.
func (Backend) Principal(ctx context.Context) string {
	if s := sessionOf(ctx); s != nil {
		return s.Principal
	}
	return ""
}

// Rules returns the caller's rules as this node knows them. Without authentication they allow everything.
func (b Backend) Rules(ctx context.Context) (auth.Rules, *model.Error) {
	if b.node.auth == nil {
		return auth.Rules{{Permission: auth.Admin}}, nil
	}
	result, err := b.Call(ctx, &call.CheckAccess{Action: "Rules"}, 0)
	if err != nil {
		return nil, err
	}
	return result.(*auth.Policy).RulesOf(sessionOf(ctx).Caller), nil
}

// BoundWait shortens a long poll so that it ends before the deadline of ctx.
func (Backend) BoundWait(ctx context.Context, wait time.Duration) time.Duration {
	return boundWait(ctx, wait)
}

// ReadLimit reduces the MaxBytes of a pull to what the node has memory for.
func (b Backend) ReadLimit(maxBytes uint32) uint32 { return b.node.readLimit(maxBytes) }

// Decode calls build, which decodes the batches of ranges, once the node has memory for the result.
func (b Backend) Decode(ctx context.Context, ranges []call.PulledRange, build func() *model.Error) *model.Error {
	_, err := withSlot(ctx, b.node, false, ranges, func() (*struct{}, *model.Error) { return nil, build() })
	return err
}

// RPCError converts an error of the core to a *connect.Error with details.
func (b Backend) RPCError(err *model.Error) error { return b.node.wireError(err) }
