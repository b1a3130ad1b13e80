package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/model"
)

// Adapter is another client API on the node's port; see live.Adapter.
type Adapter struct {
	// Methods are the RPCs. A handler must not respond with success before live.Backend.Call has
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

func (s *Server) mountAdapter(mux countedMux) {
	server := connect.NewServer(s.observe)
	for _, m := range s.cfg.Adapter.Methods {
		if m.Spec.StreamType == connect.StreamTypeBidi {
			m.Handler = s.longLived(m.Handler)
		}
		server.Register(m)
		s.adapted[m.Spec.Procedure] = true
	}
	connecthttp.Mount(mux, server, s.options()...)
	if s.cfg.Adapter.PathPrefix != "" {
		mux.handleRPC(s.cfg.Adapter.PathPrefix, s.adapterRoutes(server))
	}
}

func (s *Server) adapterRoutes(methods *connect.Server) http.HandlerFunc {
	codec := jsonCodec()
	codec.MarshalOptions.EmitDefaultValues = false
	return func(w http.ResponseWriter, r *http.Request) {
		route, failure := s.cfg.Adapter.Route(r)
		// POST is the only method with a body that any web page can send without a CORS preflight.
		if failure == nil && route.Body && r.Method == http.MethodPost && !sendsJSON(r) {
			failure = model.Invalid("Content-Type", "must be application/json")
		}
		if failure != nil {
			s.writeError(w, r, s.rpc.WireError(failure))
			return
		}
		p := path{server: s, methods: methods, spec: route.Spec, body: route.Body, route: &route}
		if err := p.resolveTypes(route.Spec.Schema.(protoreflect.MethodDescriptor)); err != nil {
			s.writeError(w, r, err)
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
