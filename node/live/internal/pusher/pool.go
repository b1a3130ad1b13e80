package pusher

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// pool is a node's connections and memory for push. Half of the memory is divided into shares, and comes with
// the connections. The other half is for messages that exceed a share. Both go to waiting workers in order.
type pool struct {
	size        share // all shares together
	connections *semaphore.Weighted
	excess      *semaphore.Weighted // size.bytes
	queued      atomic.Int64        // workers that wait for either

	mu      sync.Mutex
	waiting int           // workers that wait for connections
	wanted  chan struct{} // closed while there are any
}

// share is a worker's part of the node's limits.
type share struct{ connections, bytes int }

func newPool(connections, bytes int) *pool {
	size := share{max(1, connections), bytes / 2}
	return &pool{size: size, connections: semaphore.NewWeighted(int64(size.connections)),
		excess: semaphore.NewWeighted(int64(size.bytes)), wanted: make(chan struct{})}
}

// share divides by a power of two, because a change of its share restarts a worker.
func (p *pool) share(concurrency uint32, workers int) share {
	const maxWorkerBytes = 8 << 20
	parts := 1
	for parts < workers {
		parts *= 2
	}
	parts = min(parts, p.size.connections) // no more workers have a turn at once
	return share{max(1, min(p.size.connections/parts, int(concurrency))), min(p.size.bytes/parts, maxWorkerBytes)}
}

// whenWanted returns a channel that is closed once a worker waits for a turn.
func (p *pool) whenWanted() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.wanted
}

// waiters returns the number of workers that wait for connections.
func (p *pool) waiters() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting
}

func (p *pool) addWaiting(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == 0 {
		close(p.wanted)
	}
	p.waiting += n
	if p.waiting == 0 {
		p.wanted = make(chan struct{})
	}
}

// turn is what one worker holds of a pool.
type turn struct {
	pool   *pool
	share  share
	held   bool // it has the share
	excess int  // bytes beyond the share
}

// begin waits for the share, and for enough memory to hold a number of bytes. It returns false if ctx ends first.
func (t *turn) begin(ctx context.Context, bytes int) bool {
	p := t.pool
	p.queued.Add(1)
	defer p.queued.Add(-1)
	// The memory comes first, so that no connection is unused during that wait.
	if excess := t.excessOf(bytes); excess > 0 {
		if p.excess.Acquire(ctx, int64(excess)) != nil {
			return false
		}
		t.excess = excess
	}
	connections := int64(t.share.connections)
	t.held = t.held || p.connections.TryAcquire(connections)
	if !t.held {
		p.addWaiting(1)
		defer p.addWaiting(-1)
		t.held = p.connections.Acquire(ctx, connections) == nil
	}
	return t.held
}

// excessOf is capped, so that any message fits if it is alone.
func (t *turn) excessOf(bytes int) int { return min(max(0, bytes-t.share.bytes), t.pool.size.bytes) }

// cover takes or returns memory for the bytes that the worker holds. It returns false if too little is free.
func (t *turn) cover(bytes int) bool {
	excess := t.excessOf(bytes)
	if excess > t.excess && !t.pool.excess.TryAcquire(int64(excess-t.excess)) {
		return false
	}
	if excess < t.excess {
		t.pool.excess.Release(int64(t.excess - excess))
	}
	t.excess = excess
	return true
}

// end returns everything to the pool.
func (t *turn) end() {
	t.cover(0)
	if t.held {
		t.held = false
		t.pool.connections.Release(int64(t.share.connections))
	}
}
