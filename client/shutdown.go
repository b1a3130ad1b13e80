package client

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// closeTimeout bounds the Shutdown of Close, and then its wait for the callbacks of messages that have failed.
const closeTimeout = 10 * time.Second

// Close is Shutdown with ten seconds to finish. The messages that are still pending then fail with ErrClosed, and Close
// waits up to ten more seconds for their callbacks. It logs the failures that have no callback with slog.
func (c *Client) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if lost, isLost := errors.AsType[*unreportedError](c.shutdown(ctx, closeTimeout)); isLost {
		slog.Error("tapedeck: the client was closed with unpublished messages", "error", lost)
	}
}

// Shutdown stops the client gracefully: first its running subscribers, as Subscriber.Shutdown does, and then its
// producers, as Producer.Close does, so that the last handlers can still publish. It returns all errors joined.
// A subscriber or producer that starts later fails with ErrClosed. If ctx has already ended, the limit is ten seconds.
func (c *Client) Shutdown(ctx context.Context) error {
	ctx, cancel := withTimeToFlush(ctx)
	defer cancel()
	return c.shutdown(ctx, callbackGrace)
}

// withTimeToFlush replaces a context that has ended, as that of a signal has when a deferred call runs.
func withTimeToFlush(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
}

func (c *Client) shutdown(ctx context.Context, grace time.Duration) error {
	defer c.nodes.closeIdle()
	// A program often exits as soon as Run has returned, so what its handlers have published must be stored by then.
	flush := func() {
		_ = c.producers.each(func(p *Producer) error { return p.awaitResults(ctx) }) // closing them reports the errors
	}
	subscribersErr := c.subscribers.stopAll(func(s *Subscriber) error { return s.shutdown(ctx, flush) })
	producersErr := c.producers.stopAll(func(p *Producer) error { return p.close(ctx, grace) })
	return errors.Join(subscribersErr, producersErr)
}

// openSet holds the producers or subscribers that have not ended.
type openSet[T comparable] struct {
	mu       sync.Mutex
	open     []T
	isClosed bool
}

// add returns false once stopAll has begun.
func (s *openSet[T]) add(v T) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isClosed {
		s.open = append(s.open, v)
	}
	return !s.isClosed
}

func (s *openSet[T]) closed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isClosed
}

func (s *openSet[T]) remove(v T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = slices.DeleteFunc(s.open, func(other T) bool { return other == v })
}

func (s *openSet[T]) stopAll(stop func(T) error) error {
	s.mu.Lock()
	s.isClosed = true
	s.mu.Unlock()
	return s.each(stop)
}

// each calls f for all of them at once, and joins the errors.
func (s *openSet[T]) each(f func(T) error) error {
	s.mu.Lock()
	open := slices.Clone(s.open)
	s.mu.Unlock()
	errs := make([]error, len(open))
	var calls sync.WaitGroup
	for i, v := range open {
		calls.Go(func() { errs[i] = f(v) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// Shutdown stops the subscriber gracefully. It starts no more messages, lets the running handlers finish with their
// contexts intact, sends their acks and leaves the subscription. Run then returns nil, and a Messages loop ends.
// Meanwhile, other members get the messages that it has not started, and the partitions
// without a running handler. A handler must not wait for Shutdown.
//
// If ctx ends first, Shutdown cancels the handlers' contexts, gives the subscriber two seconds to leave without them,
// and returns the error of ctx. It also fails if the last acks were not confirmed. If ctx has already ended, the limit
// is ten seconds.
func (s *Subscriber) Shutdown(ctx context.Context) error {
	ctx, cancel := withTimeToFlush(ctx)
	defer cancel()
	return s.shutdown(ctx, nil)
}

// lastLeave is the time for which a shutdown that has timed out still waits for its subscriber to leave.
const lastLeave = 2 * time.Second

// shutdown calls beforeLeave, unless that is nil, after the last handler.
func (s *Subscriber) shutdown(ctx context.Context, beforeLeave func()) error {
	s.mu.Lock()
	if beforeLeave != nil {
		s.beforeLeave = beforeLeave
	}
	wasUnused := !s.used
	s.used = true
	s.mu.Unlock()
	if wasUnused {
		close(s.ended)
	}
	s.drain()

	select {
	case <-s.ended:
	case <-ctx.Done():
		s.abandonAll(context.Cause(ctx))
		// The process may exit next, and a session that expires uses an attempt of its messages.
		select {
		case <-s.ended:
		case <-time.After(lastLeave):
		}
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

// drain starts no more calls. While the running ones keep the subscriber from leaving, others get its remaining work.
func (s *Subscriber) drain() {
	defer s.signalReady()
	s.mu.Lock()
	defer s.settle()
	s.stopping = true
	s.broadcast()
	if len(s.running) == 0 {
		return // it leaves at once
	}
	var running []session.Delivery
	for _, h := range s.running {
		for i := range h.messages {
			running = append(running, *h.messages[i].r.d)
		}
	}
	s.s.Drain(s.c.now(), running)
}

func (s *Subscriber) abandonAll(cause error) {
	s.mu.Lock()
	defer s.settle()
	for len(s.running) > 0 {
		s.abandon(s.running[0], callStopped, cause)
	}
}
