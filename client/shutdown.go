package client

import (
	"context"

	"github.com/tapedeck/tapedeck/core/model"
)

// Shutdown stops the subscriber gracefully. It starts no more messages, lets the running handlers finish with their
// contexts intact, sends their acks and leaves the subscription. Run then returns nil, and a Messages loop ends.
// A handler must not wait for Shutdown.
//
// If ctx ends first, Shutdown cancels the handlers' contexts and returns the error of ctx. The subscriber then leaves
// without waiting for them. Shutdown also fails if the last acks were not confirmed.
func (s *Subscriber) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	wasUnused := !s.used
	s.used, s.stopping = true, true
	s.broadcast()
	s.mu.Unlock()
	if wasUnused {
		close(s.ended)
	}
	s.signalReady()

	select {
	case <-s.ended:
	case <-ctx.Done():
		s.abandonAll(context.Cause(ctx))
		return wrap(ctx.Err())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.s.HasUnconfirmedAcks() {
		return fromModel(model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
			"the last acks of %s were not confirmed, so their messages may come again", s.cfg.session.Subscription), true)
	}
	return nil
}

func (s *Subscriber) abandonAll(cause error) {
	s.mu.Lock()
	defer s.settle()
	for len(s.running) > 0 {
		s.abandon(s.running[0], callStopped, cause)
	}
}
