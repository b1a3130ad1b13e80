package live

import (
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectinprocess"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/model"
)

// Route maps a JSON request to a unary method of an Adapter. Query parameters set further fields.
type Route struct {
	Spec connect.Spec
	// Body is true if the HTTP body holds the request message.
	Body bool
	// Field is the path of a string field, such as "topic.name". Value overrides its value in the body.
	Field, Value string
	// Query, if set, replaces the URL's encoded query.
	Query string
}

func (r Route) bind(request protoreflect.Message) {
	for name := range strings.SplitSeq(r.Field, ".") {
		if field := request.Descriptor().Fields().ByTextName(name); field.Message() != nil {
			request = request.Mutable(field).Message()
		} else {
			request.Set(field, protoreflect.ValueOfString(r.Value))
		}
	}
}

func (n *Node) mountAdapter(mux countedMux) {
	if n.cfg.Adapter == nil {
		return
	}
	n.adapter = n.cfg.Adapter(Backend{n})
	server := connect.NewServer(n.observe)
	for _, m := range n.adapter.Methods {
		if m.Spec.StreamType == connect.StreamTypeBidi {
			m.Handler = n.longLived(m.Handler)
		}
		server.Register(m)
		n.adapted[m.Spec.Procedure] = true
	}
	connecthttp.Mount(mux, server, n.options()...)
	if n.adapter.PathPrefix != "" {
		mux.handleRPC(n.adapter.PathPrefix, n.adapterRoutes(connect.NewClient(connectinprocess.New(server))))
	}
}

func (n *Node) adapterRoutes(client *connect.Client) http.HandlerFunc {
	codec := jsonCodec()
	codec.MarshalOptions.EmitDefaultValues = false
	return func(w http.ResponseWriter, r *http.Request) {
		route, failure := n.adapter.Route(r)
		// POST is the only method with a body that any web page can send without a CORS preflight.
		if failure == nil && route.Body && r.Method == http.MethodPost && !sendsJSON(r) {
			failure = model.Invalid("Content-Type", "must be application/json")
		}
		if failure != nil {
			n.writeError(w, r, n.wireError(failure))
			return
		}
		p := path{node: n, client: client, spec: route.Spec, body: route.Body, route: &route}
		if err := p.resolveTypes(route.Spec.Schema.(protoreflect.MethodDescriptor)); err != nil {
			n.writeError(w, r, err)
			return
		}
		p.respond(w, r, codec)
	}
}

// writeError reports whether r is for one of the adapter's JSON routes, and responds if so.
func (a *Adapter) writeError(w http.ResponseWriter, r *http.Request, err error) bool {
	if a.PathPrefix == "" || !strings.HasPrefix(r.URL.Path, a.PathPrefix) {
		return false
	}
	failure, ok := errors.AsType[*connect.Error](err)
	if !ok {
		failure = connect.NewError(connect.CodeOf(err), "the request failed")
	}
	a.WriteError(w, failure)
	return true
}
