package pubsub

import (
	"context"
	"fmt"
	"maps"
	"time"

	"cloud.google.com/go/iam/apiv1/iampb"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

// Config holds the topic settings that the Pub/Sub API cannot express.
type Config struct {
	// Partitions is the partition count of new topics.
	Partitions uint32
}

type server struct {
	config  Config
	backend live.Backend
}

// handlers maps method names, such as "CreateTopic", to their implementations.
type handlers map[protoreflect.Name]connect.ServerFunc

// Adapter is the value for live.Config.Adapter.
func (c Config) Adapter(backend live.Backend) live.Adapter {
	s := &server{config: c, backend: backend}
	implemented := handlers{"Publish": unary(s.publish), "TestIamPermissions": unary(s.testIamPermissions)}
	maps.Copy(implemented, s.adminHandlers())
	maps.Copy(implemented, s.deliveryHandlers())

	var methods []connect.Method
	var routes restRoutes
	for _, d := range methodsOf(pubsubpb.File_google_pubsub_v1_pubsub_proto, pubsubpb.File_google_pubsub_v1_schema_proto,
		iampb.File_google_iam_v1_iam_policy_proto) {
		method := s.method(d.FullName(), implemented[d.Name()])
		method.Spec.Schema = d
		if d.IsStreamingClient() {
			method.Spec.StreamType = connect.StreamTypeBidi
		}
		methods = append(methods, method)
		routes.add(method.Spec, d)
	}
	return live.Adapter{Methods: methods, PathPrefix: restPrefix, Route: routes.match, WriteError: writeRESTError,
		Rewrite: standardJSON}
}

func methodsOf(files ...protoreflect.FileDescriptor) (all []protoreflect.MethodDescriptor) {
	for _, file := range files {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				all = append(all, methods.Get(j))
			}
		}
	}
	return all
}

// method binds a handler to an RPC. Without a handler the RPC is unimplemented.
func (s *server) method(name protoreflect.FullName, handle connect.ServerFunc) connect.Method {
	return connect.Method{
		Spec: connect.Spec{Procedure: fmt.Sprintf("/%s/%s", name.Parent(), name.Name())},
		Handler: func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
			if handle == nil {
				return s.rpcError(unimplemented(string(name)))
			}
			return s.rpcError(handle(ctx, spec, stream))
		},
	}
}

// unary adapts a method with one request and one response.
func unary[Request, Response any](handle func(context.Context, *Request) (*Response, error)) connect.ServerFunc {
	return func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		request := new(Request)
		if err := stream.Receive(request); err != nil {
			return err
		}
		response, err := handle(ctx, request)
		if err != nil {
			return err
		}
		return stream.Send(response)
	}
}

// submit executes a call as the principal of ctx. Its error is a *model.Error.
func submit[Result call.ClientResult](ctx context.Context, s *server, c call.Client) (Result, error) {
	var wait time.Duration
	if pull, ok := c.(*call.Pull); ok {
		wait = pull.Wait
	}
	response, failure := s.backend.Call(ctx, c, wait)
	result, ok := response.(Result)
	switch {
	case failure != nil:
		return result, failure
	case !ok:
		return result, model.Errorf(model.Internal, "unexpected result %T for %T", response, c)
	}
	return result, nil
}
