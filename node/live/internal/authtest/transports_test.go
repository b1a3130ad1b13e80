package authtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/net/callnet"
)

type method = protoreflect.MethodDescriptor

// methods returns the methods of every client service in the schema, by name.
func methods() map[string]method {
	all := map[string]method{}
	protoregistry.GlobalFiles.RangeFilesByPackage("tapedeck.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			service := f.Services().Get(i)
			for k := range service.Methods().Len() {
				if m := service.Methods().Get(k); service.FullName() != tapedeckv1connect.PeerServiceName {
					all[string(m.Name())] = m
				}
			}
		}
		return true
	})
	return all
}

func procedure(m method) string { return "/" + string(m.Parent().FullName()) + "/" + string(m.Name()) }

// route returns a method's plain HTTP route, if it has one.
func route(m method) (verb, template string) {
	r := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule).ProtoReflect()
	if field := r.WhichOneof(r.Descriptor().Oneofs().ByName("pattern")); field != nil {
		return strings.ToUpper(string(field.Name())), r.Get(field).String()
	}
	return "", ""
}

// caller sends requests to one node with one credential, without retries.
type caller struct {
	address   string
	header    http.Header
	tls       *tls.Config
	transport *http.Transport
}

func (c *cluster) caller(node int, token, certificate string) caller {
	files := must(c.ClientTLS(certificate))
	u := caller{address: c.Addresses()[node], header: http.Header{}, tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	u.tls.RootCAs.AppendCertsFromPEM(must(os.ReadFile(files.CA)))
	if certificate != "" {
		u.tls.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(files.Cert, files.Key))}
	}
	if token != "" {
		u.header.Set("Authorization", "Bearer "+token)
	}
	u.transport = &http.Transport{TLSClientConfig: u.tls.Clone()}
	return u
}

func (c *cluster) user(principal string, rules ...string) caller {
	return c.caller(0, c.token(principal, rules...), "")
}

func (u caller) http2() caller {
	u.transport = &http.Transport{TLSClientConfig: u.tls.Clone(), ForceAttemptHTTP2: true}
	return u
}

// Do implements connecthttp.HTTPClient.
func (u caller) Do(r *http.Request) (*http.Response, error) {
	r.Header["Authorization"] = u.header["Authorization"]
	return u.transport.RoundTrip(r)
}

// request returns the status and body of a response, and its content as an error if it is one.
func (u caller) request(verb, path, body string) (status int, text string, err error) {
	r := must(http.NewRequest(verb, "https://"+u.address+path, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/json")
	res, err := u.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		failure := struct{ Code connect.Code }{connect.CodeUnknown}
		_ = json.Unmarshal(data, &failure)
		err = connect.NewError(failure.Code, string(data))
	}
	return res.StatusCode, string(data), err
}

// call uses the Connect protocol with JSON.
func (u caller) call(name, body string) (string, error) {
	_, text, err := u.request(http.MethodPost, procedure(methods()[name]), body)
	return text, err
}

var pathVariable = regexp.MustCompile(`\{(\w+)[^}]*\}`)

func (u caller) plain(m method, body string) error {
	var fields map[string]any
	if err := json.Unmarshal([]byte(body), &fields); err != nil {
		return err
	}
	verb, template := route(m)
	if group, ok := fields["group"].(string); ok {
		template += "?group=" + group
	}
	_, _, err := u.request(verb, pathVariable.ReplaceAllStringFunc(template, func(v string) string {
		return fields[pathVariable.FindStringSubmatch(v)[1]].(string)
	}), body)
	return err
}

// noFallback reports a refused upgrade. TestRoutes checks the status of the refusal.
type noFallback struct{}

func (noFallback) NewClientStream(context.Context, connect.Spec) (connect.ClientStream, error) {
	return nil, connect.NewError(connect.CodeUnauthenticated, "the upgrade was refused")
}

func (u caller) upgraded() *callnet.Transport {
	return &callnet.Transport{Address: u.address, MaxBytes: 1 << 20, Other: noFallback{},
		Dial: (&tls.Dialer{Config: u.tls}).DialContext, Header: func() http.Header { return u.header }}
}

func (u caller) connect(options ...connecthttp.Option) connect.Transport {
	return connecthttp.NewTransport(u, "https://"+u.address, options...)
}

// via returns a function that calls a method and reads its first response.
func via(ctx context.Context, transport connect.Transport) func(method, string) error {
	_, unaryOnly := transport.(*callnet.Transport) // which can still name a streaming method
	cl := connect.NewClient(transport)
	return func(m method, body string) error {
		req := must(protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())).New().Interface()
		res := must(protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())).New().Interface()
		if err := protojson.Unmarshal([]byte(body), req); err != nil {
			return err
		}
		spec := connect.Spec{Procedure: procedure(m), Schema: m, StreamType: connect.StreamTypeUnary}
		if !m.IsStreamingServer() || unaryOnly {
			return cl.CallUnary(ctx, spec, req, res)
		}
		spec.StreamType = connect.StreamTypeServer
		stream, err := cl.CallServerStream(ctx, spec, req)
		if err != nil {
			return err
		}
		defer func() { _ = stream.Close() }()
		return stream.Receive(res)
	}
}
