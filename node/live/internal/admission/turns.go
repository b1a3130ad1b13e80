package admission

import (
	"context"
	"sync"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// turns lets only one request per client wait for a slot of a semaphore. The semaphore serves its waiters in
// order, so the clients take turns.
type turns struct {
	mu    sync.Mutex
	lines map[lineKey]*line
}

type lineKey struct {
	client engine.Client
	slots  chan struct{}
}

type line struct {
	first   chan struct{} // full while a request waits for the semaphore
	waiting int
}

// acquire sends to slots in the turn of ctx's client. It returns false if ctx ends first.
func (t *turns) acquire(ctx context.Context, slots chan struct{}) bool {
	key := lineKey{engine.ClientOf(ctx), slots}
	l := t.join(key)
	defer t.leave(key)
	select {
	case l.first <- struct{}{}:
		defer func() { <-l.first }()
	case <-ctx.Done():
		return false
	}
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t *turns) join(key lineKey) *line {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lines[key] == nil {
		t.lines[key] = &line{first: make(chan struct{}, 1)}
	}
	t.lines[key].waiting++
	return t.lines[key]
}

func (t *turns) leave(key lineKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines[key].waiting--
	if t.lines[key].waiting == 0 {
		delete(t.lines, key)
	}
}
