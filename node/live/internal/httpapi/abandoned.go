package httpapi

import (
	"context"
	"errors"
	"net"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// socketKey is where the context of a request has its net.Conn.
type socketKey struct{}

// mustNotRunLate reports whether a procedure's request could do harm after its client has given it up.
func mustNotRunLate(spec connect.Spec) bool {
	// The client of a bidirectional stream may send its last acks and leave.
	if spec.StreamType == connect.StreamTypeBidi {
		return false
	}
	// Tools such as nc close their side after a request, and still read the response.
	method := methodOf(spec.Procedure)
	onlyReads := method == "Fetch" || method == "WhoAmI" || strings.HasPrefix(method, "Get") || isListing(method)
	return !onlyReads
}

// checkAbandoned returns an error if the client of a request that was just read no longer waits for it.
func (s *Server) checkAbandoned(ctx context.Context) *model.Error {
	s.pauses.Wait(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return model.Errorf(model.DeadlineExceeded, "the request timed out before it started")
	}
	socket, hasSocket := ctx.Value(socketKey{}).(net.Conn)
	if ctx.Err() != nil || (hasSocket && connlimit.HungUp(socket)) {
		return model.Errorf(model.Canceled, "the client canceled the request before it started")
	}
	return nil
}
