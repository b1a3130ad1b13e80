package httpapi

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// A load balancer chooses a node for each new connection, and leaves the open ones where they are. A node that fails
// its health check therefore ends its clients' connections. It still answers every request, because it may be the only
// node that a client can reach, and its errors say what is wrong.
//
//	available   -> unavailable   failedChecks health checks in a row fail
//	unavailable -> unavailable   each further one ends the streams and connections that have begun since
//	unavailable -> available     a health check passes

const (
	checkInterval = time.Second
	// failedChecks outlast an election of the metadata leader, during which all nodes fail the check.
	failedChecks = 3
)

// availability is the result of a node's own health checks.
type availability struct {
	isUnavailable atomic.Bool
	current       atomic.Pointer[period]
}

// period ends with the next health check that leaves the node unavailable.
type period struct {
	context.Context
	end context.CancelFunc
}

func newAvailability() *availability {
	a := &availability{}
	a.current.Store(newPeriod())
	return a
}

func newPeriod() *period {
	ctx, end := context.WithCancel(context.Background())
	return &period{Context: ctx, end: end}
}

// watchAvailability runs until the node stops.
func (s *Server) watchAvailability(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	failures := 0
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		failures++
		if s.serving(ctx) {
			failures = 0
		}
		isUnavailable := failures >= failedChecks
		s.availability.isUnavailable.Store(isUnavailable)
		s.SetKeepAlivesEnabled(!isUnavailable) // also closes the idle connections
		if isUnavailable {
			s.availability.current.Swap(newPeriod()).end()
		}
	}
}

// closeBusyConnections sends GOAWAY on HTTP/2 connections. Without keep-alives, the server closes only one that has no
// request in progress.
func (s *Server) closeBusyConnections(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mustClose := s.availability.isUnavailable.Load() && r.ProtoMajor == 2
		if mustClose && admission.RequestKind(r.URL.Path) == connlimit.Client {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// whileAvailable serves a stream, and ends it when the node is unavailable.
func (s *Server) whileAvailable(ctx context.Context, serve func(context.Context) error) error {
	available := s.availability.current.Load()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(available, cancel)()
	err := serve(ctx)
	if available.Err() == nil {
		return err
	}
	return s.rpc.WireError(model.Reasoned(model.Unavailable, model.ReasonNoLeader, engine.DefaultRetry,
		"node %s cannot serve: it knows no metadata leader, or its disk has stalled; use another node", s.engine.ID()))
}
