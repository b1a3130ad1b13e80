package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectgzip"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	connectcors "connectrpc.com/cors"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect/v2"
	"github.com/rs/cors"
	"google.golang.org/protobuf/proto"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/node/live/internal/console"
)

// readMaxBytes is what the transport takes: a request of the allowed size is
// longer in JSON, where bytes are base64. taken.Receive holds it to the real limit.
const readMaxBytes = model.MaxLargeRequestBytes/3*4 + 1<<20

// maxStreams is how many calls one HTTP/2 connection may have under way: long-polls
// and streams among them take long.
const maxStreams = 1000

// noResponseCompression is a size that no response reaches.
const noResponseCompression = 1 << 30

const maxJSONErrorBytes = 400

// compactJSON writes the same bytes for the same message: protobuf's own writer
// puts spaces in at random.
type compactJSON struct{ *connectproto.JSONCodec }

// UnmarshalRead implements connect.Codec. An error says how to write what was
// written in another way.
func (c compactJSON) UnmarshalRead(ctx context.Context, src io.Reader, msg any) error {
	text, err := readAll(src)
	if err == nil {
		err = admitBody(ctx, text, msg, true)
	}
	if err != nil {
		return err
	}
	if err = c.JSONCodec.UnmarshalRead(ctx, bytes.NewBuffer(text), msg); err == nil {
		return nil
	}
	err = errors.New(errtext.Escape(errtext.Shorten(err.Error(), maxJSONErrorBytes), "")) // it quotes the input
	explained := explainJSON(err, msg, text)
	for _, h := range jsonHints {
		if strings.Contains(err.Error(), h.sign) {
			return fmt.Errorf("%w; %s", explained, h.hint)
		}
	}
	return explained
}

// jsonHints are by what is found in the library's error.
var jsonHints = []struct{ sign, hint string }{
	{"google.protobuf.Duration", "write a duration in seconds with the suffix s, such as \"1.5s\" or \"36000s\""},
	{"google.protobuf.Timestamp", "write a timestamp in RFC 3339 format, such as \"2026-01-31T12:00:00Z\""},
	{"unexpected token", "durations, timestamps and bytes are JSON strings: \"1.5s\", \"2026-01-31T12:00:00Z\", base64"},
	{"bytes field", "bytes are written in base64: echo -n TEXT | base64"},
	{"illegal base64", "bytes are written in base64: echo -n TEXT | base64"},
}

// MarshalWrite implements connect.Codec.
func (c compactJSON) MarshalWrite(ctx context.Context, dst io.Writer, msg any) error {
	return c.MarshalWriteStable(ctx, dst, msg)
}

// jsonCodec shows default values and leaves absent messages out. A field it does
// not know is an error: who writes JSON by hand should learn of a slip.
func jsonCodec() compactJSON {
	c := connectproto.NewJSONCodec()
	c.MarshalOptions.EmitDefaultValues = true
	c.UnmarshalOptions.DiscardUnknown = false
	return compactJSON{c}
}

// options are the services': gzip is taken from clients but never sent, since
// compressing every answer costs more than the wire.
func (n *Node) options() []connecthttp.Option {
	return []connecthttp.Option{
		connecthttp.WithCodecs(binaryCodec{connectproto.NewBinaryCodec()}, jsonCodec()),
		connecthttp.WithCompressors(chargedCompressor{connectgzip.New(), n}),
		connecthttp.WithCompressMinBytes(noResponseCompression),
		connecthttp.WithReadMaxBytes(readMaxBytes),
	}
}

// newServer puts everything served at the listener together.
func (n *Node) newServer() *http.Server {
	n.client, n.served, n.bodies.taken = connect.NewServer(n.observe), new(served), &n.taken
	tapedeckv1connect.RegisterPubSubServiceHandler(n.client, pubsub{n})
	tapedeckv1connect.RegisterAdminServiceHandler(n.client, admin{n})
	tapedeckv1connect.RegisterClusterServiceHandler(n.client, clusterService{n})
	tapedeckv1connect.RegisterAuthServiceHandler(n.client, authService{n})
	mux := http.NewServeMux()
	n.mountPaths(countedMux{mux, n})
	connecthttp.Mount(countedMux{mux, n}, n.client, n.options()...)
	n.mountAdapter(countedMux{mux, n})
	n.mountReflection(mux)
	n.net.Mount(mux)
	mux.Handle(n.healthHandler())
	mux.Handle("GET /metrics", n.metrics.handler(n.log))
	mux.HandleFunc("GET /healthz", n.healthz)
	mux.HandleFunc("GET /livez", n.livez)
	mux.HandleFunc("GET /readyz", n.readyz)
	countedMux{mux, n}.Handle("GET "+console.Path, http.HandlerFunc(console.Serve))
	mux.Handle(callnet.Path, n.frames())
	n.served.complete(n.client)
	mux.Handle("/", n.bodies.limited(n.served.elsewhere(mux)))

	http2 := connectnet.HTTP2()
	http2.MaxConcurrentStreams = maxStreams
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	guarded := n.authenticated(mux, n.limitConnections(n.served.named(mux)))
	return &http.Server{
		Handler: n.requireTLS(n.guardBrowsers(
			n.cors().Handler(n.checkCluster(guarded)))),
		Protocols: protocols, HTTP2: http2,
		ConnContext: n.connContext, ConnState: n.conns.ConnState,
		ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout,
		ErrorLog: newServerLog(n.log),
	}
}

// frames serves the same calls over connections of their own, under the same limits.
func (n *Node) frames() http.Handler {
	return n.accountFrames(callnet.Handler{
		Server: n.client, MaxBytes: model.MaxLargeRequestBytes, Idle: idleTimeout, Patience: bodyPatience,
		Admit: n.admitFrame,
	})
}

// mountReflection serves gRPC's reflection of the services for clients. Its
// streams wait for their callers, and must not hold up a stop.
func (n *Node) mountReflection(mux *http.ServeMux) {
	server := connect.NewServer()
	grpcreflect.Register(server, grpcreflect.WithNamer(grpcreflect.NamerFunc(func() []string {
		return []string{
			tapedeckv1connect.AdminServiceName, tapedeckv1connect.PubSubServiceName, tapedeckv1connect.ClusterServiceName,
			tapedeckv1connect.AuthServiceName,
			grpchealth.HealthV1ServiceName, grpcreflect.ReflectV1ServiceName, grpcreflect.ReflectV1AlphaServiceName,
		}
	})))
	connecthttp.Mount(streamMux{mux, n}, server, connecthttp.WithReadMaxBytes(maxAuxiliaryBytes))
}

// counted counts the requests of clients inside, answers' writing included, so
// that a stop can wait for them.
func (n *Node) counted(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.gate.enter()
		defer n.gate.leave()
		h.ServeHTTP(patient{w}, r)
	})
}

// countedMux counts the requests of what is mounted on it.
type countedMux struct {
	*http.ServeMux
	node *Node
}

// Handle implements connecthttp.ServeMux.
func (m countedMux) Handle(pattern string, h http.Handler) {
	if service, ok := strings.CutSuffix(pattern, "/"); ok && strings.HasPrefix(service, "/") {
		h = forCalls(h, m.node.served.elsewhere(m.ServeMux)) // of methods that the service has not
	} else if strings.HasPrefix(pattern, "/") {
		h = forCalls(h, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { wantsJSON(w) }))
	}
	m.handleRPC(pattern, h)
}

// handleRPC mounts a handler whose requests pass through observe.
func (m countedMux) handleRPC(pattern string, h http.Handler) {
	m.node.rpcRoutes[pattern] = true
	m.ServeMux.Handle(pattern, m.node.counted(m.node.bodies.limited(h)))
}

// observe surrounds every client call: it counts, refuses while stopping, and
// words the size limit.
func (n *Node) observe(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
		began := time.Now()
		defer func() {
			n.metrics.observe(spec.Procedure, err, time.Since(began))
			if err != nil {
				n.log.Debug("call failed", "procedure", spec.Procedure, "error", err)
				if info, ok := connect.CallInfoForServerContext(ctx); ok && info.Protocol == "connect" {
					setRetryAfter(info.ResponseHeader(), err)
				}
			}
		}()
		if n.ends() {
			return n.wireError(stopping())
		}
		if refusal := n.checkProcedure(ctx, spec.Procedure); refusal != nil {
			return n.wireError(refusal)
		}
		t := &taken{ServerStream: stream, ctx: ctx, node: n, adapted: n.adapted[spec.Procedure]}
		t.body, _ = ctx.Value(bodyKey{}).(*body)
		defer t.release()
		return next(ctx, spec, t)
	}
}

// maxTakenBytes bounds the requests of all calls inside together, those that are still
// coming too, so that memory is; what is beyond is refused, and comes again after a moment.
const maxTakenBytes = 512 << 20

// taken holds a call's request to the limits and counts its bytes until the call ends.
type taken struct {
	connect.ServerStream
	ctx   context.Context
	node  *Node
	body  *body // that the request comes from; nil: it has none
	bytes int64

	adapted bool // the method belongs to an Adapter
}

// Receive implements connect.ServerStream.
func (t *taken) Receive(msg any) error {
	if err := t.ServerStream.Receive(msg); err != nil {
		if refusal := t.node.admissionError(err); refusal != nil {
			return refusal
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return t.node.late(err)
		}
		if connect.CodeOf(err) == connect.CodeResourceExhausted {
			return t.node.wireError(requestTooLong())
		}
		return err
	}
	m, ok := msg.(proto.Message)
	if !ok {
		return nil
	}
	size := proto.Size(m)
	if err := t.checkSize(t.ctx, m, size); err != nil {
		return t.node.wireError(err)
	}
	if err := checkTexts(m, size); err != nil {
		return t.node.wireError(err)
	}
	if t.body != nil {
		t.body.release() // the message is counted in its place
	}
	t.bytes += int64(size)
	if t.node.taken.take(int64(size), int64(size)) != nil {
		return t.node.wireError(t.node.takenFull())
	}
	return nil
}

func (n *Node) takenFull() *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, defaultRetry,
		"this node is already processing %d MiB of requests; retry later", n.taken.limit>>20)
}

func (t *taken) release() { t.node.taken.Add(-t.bytes) }

// health answers gRPC's health checks.
type health struct{ *Node }

// Check implements grpchealth.Checker.
func (n health) Check(ctx context.Context, req *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	known := []string{"", tapedeckv1connect.AdminServiceName, tapedeckv1connect.PubSubServiceName,
		tapedeckv1connect.ClusterServiceName, tapedeckv1connect.AuthServiceName}
	if !slices.Contains(known, req.Service) {
		// grpchealth recognizes only errors of connect v1. A checker without services returns its NOT_FOUND.
		return grpchealth.NewStaticChecker().Check(ctx, req)
	}
	if !n.serving(ctx) {
		return &grpchealth.CheckResponse{Status: grpchealth.StatusNotServing}, nil
	}
	return &grpchealth.CheckResponse{Status: grpchealth.StatusServing}, nil
}

// healthPatience is how long a node may take to say that it serves. Clients that ask
// whether it hangs wait for longer, so that one that is only slow is heard.
const healthPatience = time.Second

// serving says whether this node knows at the moment who leads the cluster: cut off
// from most others it would refuse what it is asked. With a disk that hangs it knows
// nothing new.
func (n *Node) serving(ctx context.Context) bool {
	select {
	case <-n.ready:
	default:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, healthPatience)
	defer cancel()
	result, _ := n.ask(ctx, &call.GetCluster{}, 0)
	r, ok := result.(*call.GetClusterResult)
	return ok && metaLeader(r) != "" && !r.DiskHangs && !n.ends()
}

func (n *Node) healthz(w http.ResponseWriter, r *http.Request) {
	if !n.serving(r.Context()) {
		http.Error(w, "not serving: this node knows no metadata leader, its disk has stalled, or it is stopping",
			http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// cors lets pages of the allowed origins call.
func (n *Node) cors() *cors.Cors {
	return cors.New(cors.Options{
		AllowOriginFunc: n.originAllowed,
		AllowedMethods:  append(connectcors.AllowedMethods(), http.MethodPut, http.MethodPatch, http.MethodDelete),
		AllowedHeaders:  append(connectcors.AllowedHeaders(), "Authorization", model.ClusterIDHeader),
		ExposedHeaders:  append(connectcors.ExposedHeaders(), model.ClusterIDHeader, "Retry-After"),
		MaxAge:          int(2 * time.Hour / time.Second),
	})
}

func (n *Node) originAllowed(origin string) bool {
	for _, allowed := range n.cfg.AllowedOrigins {
		switch {
		case allowed == "*", strings.EqualFold(allowed, origin):
			return true
		case allowed == "localhost":
			u, err := url.Parse(origin)
			if err == nil && slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, u.Hostname()) {
				return true
			}
		}
	}
	return false
}
