package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/grpcreflect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
	"github.com/tapedeck/tapedeck/node/live/internal/console"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// maxStreams is how many calls one HTTP/2 connection may have under way: long-polls
// and streams among them take long.
const maxStreams = 1000

// maxFrameBytes limits an HTTP/2 frame. The server reads one whole before it knows the caller, and keeps the buffer.
const maxFrameBytes = 32 << 10

const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	// pingTimeout lets a client answer an HTTP/2 ping that waits behind megabytes on a slow link, or behind a handler
	// that blocks Node.js's event loop. Peers find a dead connection by their own, shorter pings.
	pingTimeout = 30 * time.Second
)

// Config holds the fields of live.Config with the same names, and the credentials loaded from its TLS.
type Config struct {
	Listener       net.Listener
	Credentials    *tlsnet.Credentials
	AllowedOrigins []string
	GuardBrowsers  bool // set on a node without authentication
	AllowedHosts   []string
	Adapter        Adapter // zero: none
}

// Server serves a node's listener.
type Server struct {
	*http.Server
	cfg Config
	rpc *services.Dispatcher

	engine  *engine.Engine
	guard   *access.Guard
	control *admission.Control
	metrics *metrics.Metrics
	pauses  *connlimit.Pauses

	availability *availability

	client    *connect.Server // Tapedeck's services
	served    *served         // the list of routes
	rpcRoutes map[string]bool // mux patterns whose handlers go through observe
	adapted   map[string]bool // procedures of the adapter
}

// New returns a server for the services of d and for its peers.
func New(cfg Config, d *services.Dispatcher) *Server {
	s := &Server{cfg: cfg, rpc: d, engine: d.Engine, guard: d.Guard, control: d.Control, metrics: d.Metrics,
		served: new(served), rpcRoutes: map[string]bool{}, adapted: map[string]bool{}, pauses: connlimit.NewPauses(),
		availability: newAvailability()}
	s.client = connect.NewServer(s.observe)
	d.Register(s.client)
	s.Server = s.assemble()
	return s
}

// Run serves until Shutdown or Close. Any other end fails the node.
func (s *Server) Run() {
	go s.pauses.Run(s.engine.Context()) // requests outlast Serve
	s.engine.Go(func() { s.watchAvailability(s.engine.Context()) })
	listener := s.control.MeterHeaders(s.control.Conns.Listen(s.cfg.Credentials.Listen(s.cfg.Listener)))
	if err := s.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		s.engine.Fail(fmt.Errorf("serve at %s: %w", s.cfg.Listener.Addr(), err))
	}
}

func (s *Server) connContext(ctx context.Context, conn net.Conn) context.Context {
	socket := admission.Unmetered(conn)
	ctx = s.control.Conns.ConnContext(tlsnet.ConnContext(ctx, socket), socket)
	ctx = context.WithValue(ctx, socketKey{}, socket)
	return admission.MeteredContext(ctx, conn)
}

func (s *Server) connState(conn net.Conn, state http.ConnState) {
	admission.MeteredState(conn, state)
	s.control.Conns.ConnState(admission.Unmetered(conn), state)
}

// assemble puts everything served at the listener together.
func (s *Server) assemble() *http.Server {
	mux := http.NewServeMux()
	s.mountPaths(countedMux{mux, s})
	connecthttp.Mount(countedMux{mux, s}, s.client, s.options()...)
	s.mountAdapter(countedMux{mux, s})
	s.mountReflection(mux)
	s.rpc.Directory.Net.Mount(mux)
	mux.Handle(s.healthHandler())
	mux.Handle("GET /metrics", s.metrics.Handler(s.rpc.Log))
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /livez", s.livez)
	mux.HandleFunc("GET /readyz", s.readyz)
	countedMux{mux, s}.Handle("GET "+console.Path, http.HandlerFunc(console.Serve))
	mux.Handle(callnet.Path, s.frames())
	s.served.complete(s.client)
	mux.Handle("/", s.control.LimitBodies(s.served.elsewhere(mux)))

	http2 := connectnet.HTTP2()
	http2.PingTimeout = pingTimeout
	http2.MaxConcurrentStreams = maxStreams
	http2.MaxReadFrameSize = maxFrameBytes
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	guarded := s.authenticated(mux, s.limitConnections(s.served.named(unbufferedStreams(mux))))
	return &http.Server{
		Handler: s.closeBusyConnections(s.limitHeaders(s.requireTLS(s.guardBrowsers(
			s.cors().Handler(s.checkCluster(s.checkRecovery(s.redirectBrowsers(guarded)))))))),
		Protocols: protocols, HTTP2: http2,
		ConnContext: s.connContext, ConnState: s.connState, MaxHeaderBytes: admission.MaxHeaderBytes,
		// Only their size limits the headers, not their number.
		MaxHeaderValueCount: admission.MaxHeaderBytes,

		ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout,
		ErrorLog: newServerLog(s.rpc.Log),
	}
}

// frames serves the same calls over connections of their own, under the same limits.
func (s *Server) frames() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, release := s.guard.SessionContext(r.Context())
		defer release()
		ctx = clientinfo.WithRequest(ctx, r)
		ctx = context.WithValue(ctx, socketKey{}, r.Context().Value(socketKey{}))
		// A client learns of a recovery only from the headers of a new connection.
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		defer context.AfterFunc(s.engine.Recovery().Superseded, disconnect)()
		h := callnet.Handler{Server: s.client, MaxBytes: model.MaxLargeRequestBytes, Idle: idleTimeout, Context: ctx,
			KeepAlive: s.availability.current.Load()}
		s.control.AccountFrames(r.Context(), &h,
			func(procedure string) *model.Error { return s.guard.CheckLargeRequest(ctx, procedure) })
		h.ServeHTTP(w, r)
	})
}

// mountReflection serves gRPC's reflection of the services for clients. Its
// streams wait for their callers, and must not hold up a stop.
func (s *Server) mountReflection(mux *http.ServeMux) {
	server := connect.NewServer()
	grpcreflect.Register(server, grpcreflect.WithNamer(grpcreflect.NamerFunc(func() []string {
		return slices.Concat(services.Names,
			[]string{admission.HealthService, grpcreflect.ReflectV1ServiceName, grpcreflect.ReflectV1AlphaServiceName})
	})))
	connecthttp.Mount(streamMux{mux, s}, server, connecthttp.WithReadMaxBytes(maxAuxiliaryBytes))
}

// countedMux counts the requests of what is mounted on it.
type countedMux struct {
	*http.ServeMux
	server *Server
}

// Handle implements connecthttp.ServeMux.
func (m countedMux) Handle(pattern string, h http.Handler) {
	if service, ok := strings.CutSuffix(pattern, "/"); ok && strings.HasPrefix(service, "/") {
		h = forCalls(h, m.server.served.elsewhere(m.ServeMux)) // of methods that the service has not
	} else if strings.HasPrefix(pattern, "/") {
		h = forCalls(h, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { wantsJSON(w) }))
	}
	m.handleRPC(pattern, h)
}

// handleRPC mounts a handler whose requests pass through observe.
func (m countedMux) handleRPC(pattern string, h http.Handler) {
	m.server.rpcRoutes[pattern] = true
	m.ServeMux.Handle(pattern, m.server.control.Counted(h))
}
