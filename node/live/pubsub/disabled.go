package pubsub

import (
	"context"
	"net/http"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

// Disabled is the value for live.Config.Adapter on a node without the API. It refuses every request
// with an explanation, because Google's clients report a plain 404 as a mistyped endpoint.
func Disabled(backend live.Backend) live.Adapter {
	refusal := model.Errorf(model.Unimplemented, "the Pub/Sub API is off on this node; start every node with --pubsub")
	adapter := Config{}.Adapter(backend)
	adapter.Route = func(*http.Request) (live.Route, *model.Error) { return live.Route{}, refusal }
	for i := range adapter.Methods {
		adapter.Methods[i].Handler = func(context.Context, connect.Spec, connect.ServerStream) error {
			return backend.RPCError(refusal)
		}
	}
	return adapter
}
