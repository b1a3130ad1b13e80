package httpapi

import (
	"context"
	"io"
	"sync"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// longLived wraps the handler of a request stream. The stream may be idle for any time after its
// first request, and ends with Unavailable when the node stops or the caller's token becomes invalid.
func (s *Server) longLived(handle connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, inner connect.ServerStream) error {
		stream := &requestStream{taken: inner.(*taken)} // see observe
		if !stream.charge.HasBody() {
			return s.rpc.WireError(model.Invalid("request", "has no body"))
		}
		session, release := s.guard.SessionContext(ctx)
		defer release()
		ctx, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer cancel()
		watcher.Go(func() {
			select {
			case <-ctx.Done():
			case <-session.Done():
			case <-s.engine.Draining():
			}
			cancel()
			stream.close()
		})
		err := handle(ctx, spec, stream)
		switch {
		case s.engine.Stopping():
			return s.rpc.WireError(engine.StoppingError())
		case session.Err() != nil, connect.CodeOf(err) == connect.CodeUnauthenticated:
			// Clients give up after Unauthenticated, even if they have a refreshed token.
			return s.rpc.WireError(model.Errorf(model.Unavailable, "the stream's token has expired or was revoked; reconnect"))
		}
		return err
	}
}

// requestStream charges only its latest request to the node's budget.
type requestStream struct {
	*taken
	receiving sync.Mutex
	closed    bool
}

// Receive implements connect.ServerStream.
func (s *requestStream) Receive(msg any) error {
	s.receiving.Lock()
	defer s.receiving.Unlock()
	if s.closed {
		return io.ErrClosedPipe
	}
	return s.charge.ReceiveNext(func() error { return s.taken.Receive(msg) })
}

// close interrupts Receive and waits for it. In HTTP/2 an expired deadline cannot be extended.
func (s *requestStream) close() {
	s.charge.Interrupt()
	s.receiving.Lock()
	defer s.receiving.Unlock()
	s.closed = true
}
