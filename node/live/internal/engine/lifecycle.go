package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/tapedeck/tapedeck/core/model"
)

// lifecycle tracks a node from its start to its end. Its channels are closed once and never replaced.
type lifecycle struct {
	id  model.NodeID
	log *slog.Logger

	alive  context.Context
	cancel context.CancelFunc

	ready, draining, failed, stopped chan struct{}
	failure                          error // set before failed is closed
	failOnce, drainOnce              sync.Once
	helpers                          sync.WaitGroup
}

func newLifecycle(id model.NodeID, log *slog.Logger) *lifecycle {
	l := &lifecycle{id: id, log: log, ready: make(chan struct{}), draining: make(chan struct{}),
		failed: make(chan struct{}), stopped: make(chan struct{})}
	l.alive, l.cancel = context.WithCancel(context.Background())
	return l
}

// ID returns the node's name.
func (l *lifecycle) ID() model.NodeID { return l.id }

// Go runs f on a goroutine that Engine.Close waits for.
func (l *lifecycle) Go(f func()) { l.helpers.Go(f) }

// Context returns a context that ends with Cancel.
func (l *lifecycle) Context() context.Context { return l.alive }

// Cancel ends everything that still serves.
func (l *lifecycle) Cancel() { l.cancel() }

// Ready is closed by MarkReady.
func (l *lifecycle) Ready() <-chan struct{} { return l.ready }

// MarkReady records that the node knows a metadata leader. It may be called once.
func (l *lifecycle) MarkReady() { close(l.ready) }

// Draining is closed by Drain.
func (l *lifecycle) Draining() <-chan struct{} { return l.draining }

// Drain records that the node has begun to stop, which ends long polls.
func (l *lifecycle) Drain() { l.drainOnce.Do(func() { close(l.draining) }) }

// Failed is closed by Fail.
func (l *lifecycle) Failed() <-chan struct{} { return l.failed }

// Fail records the first fatal error. The node's owner sees Failed and kills the node.
func (l *lifecycle) Fail(err error) {
	l.failOnce.Do(func() {
		l.failure = err
		close(l.failed)
		l.log.Error("stopping after a fatal error", "error", err)
	})
}

// Failure returns the fatal error, or nil.
func (l *lifecycle) Failure() error {
	select {
	case <-l.failed:
		return l.failure
	default:
		return nil
	}
}

// Stopping reports whether the node is draining, has stopped or has failed.
func (l *lifecycle) Stopping() bool {
	select {
	case <-l.draining:
	case <-l.failed:
	default:
		return false
	}
	return true
}

// WaitReady waits until the node can serve: it knows who leads the meta group.
func (l *lifecycle) WaitReady(ctx context.Context) error {
	select {
	case <-l.ready:
		return nil
	case <-l.failed:
		return l.failure
	case <-l.stopped:
		return errors.New("the node was stopped")
	case <-ctx.Done():
		return fmt.Errorf("node %s does not know a leader yet; check that a quorum of nodes is up: %w", l.id, ctx.Err())
	}
}
