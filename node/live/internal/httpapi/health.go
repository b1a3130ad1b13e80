package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	connectv1 "connectrpc.com/connect"
	"connectrpc.com/grpchealth"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// healthHandler serves the gRPC health service with a size limit and the body timeout.
func (s *Server) healthHandler() (pattern string, h http.Handler) {
	pattern, h = grpchealth.NewHandler(health{s}, connectv1.WithReadMaxBytes(maxAuxiliaryBytes))
	// Without MaxBytesHandler, the library reads an oversized body to its end.
	return pattern, http.MaxBytesHandler(s.control.LimitBodies(h), maxAuxiliaryBytes)
}

// health answers gRPC's health checks.
type health struct{ *Server }

// Check implements grpchealth.Checker.
func (n health) Check(ctx context.Context, req *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if req.Service != "" && !slices.Contains(services.Names, req.Service) {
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
func (s *Server) serving(ctx context.Context) bool {
	select {
	case <-s.engine.Ready():
	default:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, healthPatience)
	defer cancel()
	result, _ := s.guard.Ask(ctx, &call.GetCluster{Group: model.MetaGroup}, 0)
	r, ok := result.(*call.GetClusterResult)
	return ok && engine.MetaLeader(r) != "" && !r.DiskHangs && !s.engine.Stopping()
}

func (s *Server) healthz(w http.ResponseWriter, r *http.Request) {
	if !s.serving(r.Context()) {
		http.Error(w, "not serving: this node knows no metadata leader, its disk has stalled, or it is stopping",
			http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// livez fails only if a restart can help. It does not depend on other nodes.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) {
	if s.engine.Failure() != nil || !s.engine.Stopping() && s.metrics.Stuck() {
		http.Error(w, "not live: this node has stopped processing events", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// readyz also waits for the replicas, so that a rolling restart does not stop the next node too early.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	if !s.metrics.CaughtUp() {
		http.Error(w, "not ready: this node is waiting for a quorum, or its replicas are catching up",
			http.StatusServiceUnavailable)
		return
	}
	s.healthz(w, r)
}

// maxAuxiliaryBytes bounds a health check or reflection request.
const maxAuxiliaryBytes = 4 << 10
