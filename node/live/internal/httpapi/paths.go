package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"os"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// path is one plain HTTP path of the schema's annotations.
type path struct {
	server  *Server
	methods *connect.Server
	spec    connect.Spec
	input   protoreflect.MessageType
	output  protoreflect.MessageType
	body    bool
	binds   []bind // fields taken from the path
	pattern string // for http.ServeMux
	shown   string // for people
	route   *Route // replaces binds for an Adapter
}

// bind is a field of the request and the wildcards it is joined from by "/".
type bind struct {
	field protoreflect.FieldDescriptor
	names []string
}

// mountPaths serves the plain paths that the schema's annotations name, over the
// same services: POST /v1/topics/{topic}/publish and the like. Only what the
// schema uses is understood: one pattern per method, body "*" or none.
func (s *Server) mountPaths(mux connecthttp.ServeMux) {
	for spec := range s.client.Specs() {
		method, ok := spec.Schema.(protoreflect.MethodDescriptor)
		if !ok {
			continue
		}
		rule, _ := proto.GetExtension(method.Options(), annotations.E_Http).(*annotations.HttpRule)
		if rule.GetPattern() == nil {
			continue
		}
		p, err := newPath(spec, method, rule)
		if err != nil {
			// The schema is compiled in and a test mounts it.
			panic(fmt.Sprintf("HTTP annotation of %s: %v", spec.Procedure, err))
		}
		p.server, p.methods = s, s.client
		s.served.Paths = append(s.served.Paths, p.shown)
		mux.Handle(p.pattern, p)
	}
}

// shape makes a template's variables what a person fills in.
var shape = strings.NewReplacer("{subscription=*/*}", "{topic}/{name}")

func newPath(spec connect.Spec, method protoreflect.MethodDescriptor, rule *annotations.HttpRule) (*path, error) {
	verb, template, err := verbAndTemplate(rule)
	if err != nil {
		return nil, err
	}
	p := &path{spec: spec, body: rule.GetBody() == "*"}
	if err := p.resolveTypes(method); err != nil {
		return nil, err
	}
	rest, pattern := template, verb+" "
	for {
		before, after, found := strings.Cut(rest, "{")
		pattern += before
		if !found {
			break
		}
		variable, tail, closed := strings.Cut(after, "}")
		name, shape, _ := strings.Cut(variable, "=")
		field := method.Input().Fields().ByName(protoreflect.Name(name))
		if !closed || field == nil || field.Kind() != protoreflect.StringKind {
			return nil, fmt.Errorf("variable %q of %s is not a text field", name, template)
		}
		b := bind{field: field}
		for i := range 1 + strings.Count(shape, "/") {
			wildcard := fmt.Sprintf("%s%d", name, i)
			b.names = append(b.names, wildcard)
			if i > 0 {
				pattern += "/"
			}
			pattern += "{" + wildcard + "}"
		}
		p.binds = append(p.binds, b)
		rest = tail
	}
	p.pattern, p.shown = pattern, verb+" "+shape.Replace(template)
	return p, nil
}

func (p *path) resolveTypes(method protoreflect.MethodDescriptor) (err error) {
	if p.input, err = protoregistry.GlobalTypes.FindMessageByName(method.Input().FullName()); err == nil {
		p.output, err = protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
	}
	return err
}

func verbAndTemplate(rule *annotations.HttpRule) (verb, template string, err error) {
	switch r := rule.GetPattern().(type) {
	case *annotations.HttpRule_Get:
		return http.MethodGet, r.Get, nil
	case *annotations.HttpRule_Post:
		return http.MethodPost, r.Post, nil
	case *annotations.HttpRule_Patch:
		return http.MethodPatch, r.Patch, nil
	case *annotations.HttpRule_Delete:
		return http.MethodDelete, r.Delete, nil
	}
	return "", "", fmt.Errorf("pattern %T is not understood", rule.GetPattern())
}

// ServeHTTP takes JSON that says so, and answers with JSON. What a page of any
// origin may send unasked, a form or plain text, is refused: the browser asks for
// leave (CORS) only before it sends another content type.
func (p *path) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.body && !sendsJSON(r) {
		wantsJSON(w)
		return
	}
	p.respond(w, r, jsonCodec())
}

func sendsJSON(r *http.Request) bool {
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return err == nil && kind == "application/json"
}

func (p *path) respond(w http.ResponseWriter, r *http.Request, codec compactJSON) {
	res, err := p.call(r)
	if err != nil {
		p.server.writeError(w, r, err)
		return
	}
	// The estimated size of the JSON counts before it is allocated.
	written, refusal := p.server.reserveResponse(r.Context(), p.spec.Procedure, proto.Size(res)*3/2)
	if refusal != nil {
		p.server.writeError(w, r, p.server.rpc.WireError(refusal))
		return
	}
	defer written()
	var body bytes.Buffer
	if err := codec.MarshalWrite(r.Context(), &body, res); err != nil {
		http.Error(w, "the response cannot be encoded as JSON: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = body.WriteTo(w)
}

// plainRequest makes the error writer answer in JSON, whatever the caller sent.
var plainRequest = &http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/"}}

func (p *path) call(r *http.Request) (proto.Message, error) {
	ctx, cancel, failure := withTimeout(r)
	if failure != nil {
		return nil, p.server.rpc.WireError(failure)
	}
	defer cancel()
	req := p.input.New()
	if p.body {
		p.server.authorizeLarge(ctx, p.spec.Procedure)
		body, err := readBody(r)
		var long *http.MaxBytesError
		switch {
		case errors.As(err, &long):
			return nil, p.server.rpc.WireError(admission.RequestTooLong())
		case p.server.control.Refusal(err) != nil:
			return nil, p.server.rpc.WireError(p.server.control.Refusal(err))
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, p.server.late(err)
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil, connect.NewError(connect.CodeInvalidArgument, "the request body is truncated").WithCause(err)
		case err != nil:
			return nil, connect.NewError(connect.CodeInvalidArgument, "the body cannot be read").WithCause(err)
		}
		if len(bytes.TrimSpace(body)) > 0 {
			if err := p.decode(r.Context(), body, req); err != nil {
				if refusal := p.server.control.Refusal(err); refusal != nil {
					return nil, p.server.rpc.WireError(refusal)
				}
				return nil, connect.Errorf(connect.CodeInvalidArgument, "the body: %v", err)
			}
		}
	}
	query, isIgnored := r.URL.RawQuery, isBrowserParameter
	if p.route != nil {
		p.route.bind(req)
		query, isIgnored = cmp.Or(p.route.Query, query), isGoogleParameter
	}
	for _, b := range p.binds {
		parts := make([]string, len(b.names))
		for i, name := range b.names {
			parts[i] = r.PathValue(name)
		}
		value := strings.Join(parts, "/")
		if had := req.Get(b.field).String(); had != "" && had != value {
			return nil, p.server.rpc.WireError(model.Invalid(string(b.field.Name()),
				"is %q in the body and %q in the path", had, value))
		}
		req.Set(b.field, protoreflect.ValueOfString(value))
	}
	if failure := bindQuery(req, query, isIgnored); failure != nil {
		return nil, p.server.rpc.WireError(failure)
	}
	res := p.output.New().Interface()
	ctx = context.WithValue(ctx, routeClientKey{}, r.RemoteAddr)
	ctx = clientinfo.WithRequest(ctx, r)
	return res, callUnary(ctx, p.methods, p.spec, req.Interface(), res)
}

type routeClientKey struct{}

// RouteClient returns the client's address if ctx belongs to a request to a plain route, and otherwise "".
func RouteClient(ctx context.Context) string {
	address, _ := ctx.Value(routeClientKey{}).(string)
	return address
}

// decode decodes a JSON body. For an adapter's route, it tries the adapter's rewrite of it second.
func (p *path) decode(ctx context.Context, body []byte, req protoreflect.Message) error {
	err := jsonCodec().UnmarshalRead(ctx, bytes.NewBuffer(body), req.Interface())
	rewrite := p.server.cfg.Adapter.Rewrite
	if err == nil || p.route == nil || rewrite == nil || p.server.control.Refusal(err) != nil {
		return err
	}
	release, refusal := admission.AdmitRewrite(ctx, body)
	if refusal != nil {
		return refusal
	}
	standard := rewrite(body, req.Descriptor())
	release()
	if bytes.Equal(standard, body) {
		return err
	}
	return jsonCodec().UnmarshalRead(ctx, bytes.NewBuffer(standard), req.Interface())
}

// readBody reads the body of a JSON request, which may be compressed with gzip.
func readBody(r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, admission.ReadMaxBytes))
	if err != nil || r.Header.Get("Content-Encoding") != "gzip" {
		return body, err
	}
	return admission.Inflate(r.Context(), body)
}
