package services

import (
	"context"
	"log/slog"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
	"github.com/tapedeck/tapedeck/node/live/internal/peers"
	"github.com/tapedeck/tapedeck/node/live/internal/pusher"
)

// Dispatcher passes the requests of all client APIs to the shard and converts its errors. Its fields
// do not change after the first request.
type Dispatcher struct {
	Engine    *engine.Engine
	Guard     *access.Guard
	Control   *admission.Control
	Directory *peers.Directory
	Metrics   *metrics.Metrics
	Push      *pusher.Pusher
	Log       *slog.Logger
	Refusals  *RefusalLog
	// ServesPubSub says that the node has an adapter.
	ServesPubSub bool
	// AllowSingleReplica is that of live.Config.
	AllowSingleReplica bool
	// The fields of live.Config with these names; both may be nil:
	ObjectStore objectstore.Store
	Intercept   Interceptor

	peerRefusals refusalPeers
	surveys      surveys
}

type (
	// Handle executes a request.
	Handle = func() (call.ClientResult, *model.Error)
	// Interceptor wraps the execution of a request.
	Interceptor = func(context.Context, call.Client, Handle) (call.ClientResult, *model.Error)
)

// Names lists the services that Register adds.
var Names = []string{tapedeckv1connect.AdminServiceName, tapedeckv1connect.PubSubServiceName,
	tapedeckv1connect.ClusterServiceName, tapedeckv1connect.AuthServiceName,
	tapedeckv1connect.ScheduleServiceName, tapedeckv1connect.RedriveServiceName, tapedeckv1connect.GroupServiceName,
	tapedeckv1connect.GroupOffsetServiceName, tapedeckv1connect.TailServiceName,
	tapedeckv1connect.RecoveryServiceName, tapedeckv1connect.AccessRecoveryServiceName,
	tapedeckv1connect.DeliveryServiceName, tapedeckv1connect.DeadLetterServiceName}

// Register adds Tapedeck's services to a server.
func (d *Dispatcher) Register(server *connect.Server) {
	tapedeckv1connect.RegisterPubSubServiceHandler(server, pubsub{d})
	tapedeckv1connect.RegisterAdminServiceHandler(server, admin{d})
	tapedeckv1connect.RegisterClusterServiceHandler(server, clusterService{d})
	tapedeckv1connect.RegisterAuthServiceHandler(server, authService{d})
	tapedeckv1connect.RegisterScheduleServiceHandler(server, scheduleService{d})
	tapedeckv1connect.RegisterRedriveServiceHandler(server, redriveService{d})
	tapedeckv1connect.RegisterGroupServiceHandler(server, groupService{d})
	tapedeckv1connect.RegisterGroupOffsetServiceHandler(server, groupService{d})
	tapedeckv1connect.RegisterTailServiceHandler(server, tailService{d})
	tapedeckv1connect.RegisterRecoveryServiceHandler(server, recoveryService{d})
	tapedeckv1connect.RegisterAccessRecoveryServiceHandler(server, recoveryService{d})
	tapedeckv1connect.RegisterDeliveryServiceHandler(server, deliveryService{d})
	tapedeckv1connect.RegisterDeadLetterServiceHandler(server, deadLetterService{d})
}

// Call is Guard.Ask through Intercept.
func (d *Dispatcher) Call(ctx context.Context, c call.Client, wait time.Duration,
) (call.ClientResult, *model.Error) {
	if err := d.checkPush(ctx, c); err != nil {
		return nil, err
	}
	if d.Intercept == nil {
		return d.askGuard(ctx, c, wait)
	}
	return d.Intercept(ctx, c, func() (call.ClientResult, *model.Error) { return d.askGuard(ctx, c, wait) })
}

func (d *Dispatcher) askGuard(ctx context.Context, c call.Client, wait time.Duration,
) (call.ClientResult, *model.Error) {
	result, err := d.Guard.Ask(ctx, c, wait)
	if err != nil && err.Field == consumeQuota {
		d.recordThrottle(ctx, c, err)
	}
	return result, err
}

// askFor is Call for a call whose answer is of type T.
func askFor[T call.ClientResult](ctx context.Context, n *Dispatcher, c call.Client) (answer T, err error) {
	result, failure := n.Call(ctx, c, call.PropertiesOf(c).Wait())
	if failure != nil {
		return answer, n.WireError(failure)
	}
	answer, ok := result.(T)
	if !ok {
		return answer, n.WireError(model.Errorf(model.Internal, "%T was answered by %T", c, result))
	}
	return answer, nil
}

// NodeCount returns the number of nodes in the cluster, reachable or not, or 0 if that is unknown.
func (d *Dispatcher) NodeCount() int {
	result, _ := d.Guard.Ask(d.Engine.Context(), &call.GetCluster{Group: model.MetaGroup}, 0)
	if cluster, ok := result.(*call.GetClusterResult); ok {
		return len(cluster.Nodes)
	}
	return 0
}

// respond makes a call and encodes its answer.
func respond[T call.ClientResult, Response any](
	ctx context.Context, d *Dispatcher, c call.Client, encode func(T) *Response,
) (*Response, error) {
	answer, err := askFor[T](ctx, d, c)
	if err != nil {
		return nil, err
	}
	return encode(answer), nil
}

// translate is respond for a request that can fail to decode.
func translate[Request any, C call.Client, T call.ClientResult, Response any](
	ctx context.Context, d *Dispatcher, req Request, decode func(Request) (C, *model.Error), encode func(T) *Response,
) (*Response, error) {
	c, failure := decode(req)
	if failure != nil {
		return nil, d.WireError(failure)
	}
	return respond(ctx, d, c, encode)
}

// empty encodes a response without fields.
func empty[Response any](call.ClientResult) *Response { return new(Response) }
