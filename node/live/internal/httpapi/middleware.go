package httpapi

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/genproto/googleapis/rpc/errdetails"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// authenticated passes only open routes and authenticated requests to next, which serves mux. It
// runs before a request takes a client slot or any memory for its body.
func (s *Server) authenticated(mux *http.ServeMux, next http.Handler) http.Handler {
	if !s.guard.Enabled() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := mux.Handler(r)
		r, err := s.guard.Admit(w, r, pattern, s.rpcRoutes[pattern])
		if err == nil {
			next.ServeHTTP(w, r)
			return
		}
		if err.Code == model.Unauthenticated {
			w.Header().Set("WWW-Authenticate", `Bearer realm="tapedeck"`)
		}
		s.rejectRequest(w, r, err)
	})
}

// streamMux mounts handlers that wait for requests on a stream. Their reads fail when the node
// stops or the caller's token becomes invalid.
type streamMux struct {
	*http.ServeMux
	server *Server
}

// Handle implements connecthttp.ServeMux.
func (m streamMux) Handle(pattern string, h http.Handler) {
	m.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		ctx, release := m.server.guard.SessionContext(r.Context())
		defer release()
		single := http.NewServeMux()
		connectnet.CutReads(ctx, single).Handle(pattern, h)
		single.ServeHTTP(w, r)
	})
}

// unbufferedStreams asks nginx to pass on the messages of a streaming response as they come. By
// default it waits for a full buffer, while their leases expire. It never buffers gRPC.
func unbufferedStreams(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := r.Header.Get("Content-Type")
		if strings.HasPrefix(kind, "application/connect+") || strings.HasPrefix(kind, "application/grpc-web") {
			w.Header().Set("X-Accel-Buffering", "no")
		}
		next.ServeHTTP(w, r)
	})
}

// checkCluster adds the cluster id to responses and rejects requests that expect
// another one. It wraps the whole listener, so it covers every protocol. An upgraded
// connection is checked once, which is enough because the id never changes.
func (s *Server) checkCluster(next http.Handler) http.Handler {
	rejected := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "tapedeck_wrong_cluster_requests_total", Help: "Requests rejected because they were meant for another cluster.",
	})
	s.metrics.Registerer.MustRegister(rejected)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want, id := r.Header.Get(model.ClusterIDHeader), s.engine.KnownClusterID()
		if want != "" {
			id = s.engine.ClusterID(r.Context())
		}
		if id != "" {
			w.Header().Set(model.ClusterIDHeader, id)
		}
		switch {
		case want == "" || strings.EqualFold(want, id):
			next.ServeHTTP(w, r)
		case id == "":
			// The shard would hold the request and run it in whichever cluster it joins.
			s.rejectRequest(w, r, model.Reasoned(model.Unavailable, model.ReasonNoLeader, engine.DefaultRetry,
				"node %s has not joined a cluster yet", s.engine.ID()))
		default:
			rejected.Inc()
			s.rejectRequest(w, r, model.Reasoned(model.FailedPrecondition, model.ReasonWrongCluster, 0,
				"node %s belongs to cluster %s, but the request is for cluster %.32q", s.engine.ID(), id, want))
		}
	})
}

// rejectRequest writes an error in the request's protocol. It discards the body,
// so that a caller that is still sending receives the error.
func (s *Server) rejectRequest(w http.ResponseWriter, r *http.Request, failure *model.Error) {
	s.control.LimitBodies(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.writeError(w, r, s.rpc.WireError(failure))
	})).ServeHTTP(w, r)
}

// limitHeaders refuses a request with large headers if the node has no memory to keep them.
func (s *Server) limitHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		release, ok := s.control.ChargeHeaders(r)
		if ok {
			defer release()
			next.ServeHTTP(w, r)
			return
		}
		if r.ProtoMajor == 1 { // waiting for the body would keep the headers in memory
			w.Header().Set("Connection", "close")
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
		}
		s.writeError(w, r, s.rpc.WireError(model.Reasoned(model.ResourceExhausted, model.ReasonThrottled,
			connlimit.Grace, "too many requests with large headers are in progress; send smaller headers, or retry later")))
	})
}

// requireTLS refuses plaintext requests.
func (s *Server) requireTLS(next http.Handler) http.Handler {
	if s.cfg.Credentials.AllowsPlaintext() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peerUpgrade := admission.RequestKind(r.URL.Path) == connlimit.Peer && r.Header.Get("Upgrade") != ""
		switch {
		case tlsnet.IdentityOf(r.Context()).Encrypted:
			next.ServeHTTP(w, r)
		case peerUpgrade: // peers of every release log a refusal of this form
			http.Error(w, "permission_denied: this node requires TLS", http.StatusForbidden)
		default:
			s.rejectRequest(w, r, model.Errorf(model.FailedPrecondition, "this node requires TLS: connect with https://"))
		}
	})
}

// limitConnections refuses requests on connections that get no client slot, and HTTP/2 requests beyond their budget.
func (s *Server) limitConnections(next http.Handler) http.Handler {
	refuse := s.control.LimitBodies(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Many clients read the response only after they have sent the body, which Close drains.
		_ = r.Body.Close()
		w.Header().Set("Connection", "close")
		s.writeError(w, r, s.rpc.WireError(model.Reasoned(
			model.ResourceExhausted, model.ReasonThrottled, connlimit.Grace,
			"this node has reached its limit of %d client connections; "+
				"use fewer, or raise the node's limits on open files and memory", s.control.Budgets.ClientConns)))
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, kind := connlimit.FromContext(r.Context()), admission.RequestKind(r.URL.Path)
		if conn != nil {
			if !conn.Begin(kind) {
				refuse.ServeHTTP(w, r)
				return
			}
			defer conn.End(kind)
		}
		if kind == connlimit.Client && r.ProtoMajor == 2 {
			stream := s.control.Streams.Hold(engine.ClientOf(r.Context()))
			if !stream.Take(admission.StreamCharge(r)) {
				s.writeError(w, r, s.rpc.WireError(model.Reasoned(
					model.ResourceExhausted, model.ReasonThrottled, connlimit.Grace,
					"this node has %d open HTTP/2 requests, or this client's share of them; "+
						"use fewer, or raise the node's memory limit", s.control.Budgets.Streams)))
				return
			}
			defer stream.Release()
		}
		if kind == connlimit.Probe && r.ProtoMajor == 2 {
			release, ok := s.control.ChargeProbe(r)
			if !ok {
				s.writeError(w, r, s.rpc.WireError(model.Reasoned(model.ResourceExhausted, model.ReasonThrottled,
					connlimit.Grace, "too many health checks are in progress; send one at a time")))
				return
			}
			defer release()
		}
		next.ServeHTTP(w, r)
	})
}

// setRetryAfter repeats an error's RetryInfo as an HTTP header, rounded up to whole seconds.
func setRetryAfter(header interface{ Set(key, value string) }, err error) {
	e, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return
	}
	for _, d := range e.Details() {
		detail, _ := connectproto.UnmarshalErrorDetail(d)
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			seconds := (info.GetRetryDelay().AsDuration()-1)/time.Second + 1
			header.Set("Retry-After", strconv.FormatInt(int64(seconds), 10))
		}
	}
}

// writeError responds with an error in the protocol of r.
func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	setRetryAfter(w.Header(), err)
	if s.cfg.Adapter.writeError(w, r, err) {
		return
	}
	if strings.HasPrefix(r.URL.Path, "/v1/") {
		r = plainRequest
	}
	_ = connecthttp.NewErrorWriter().Write(w, r, err)
}
