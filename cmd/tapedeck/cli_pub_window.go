package main

import (
	"sync"
	"time"
)

const (
	minReadAhead = 256 << 10
	maxReadAhead = 64 << 20
)

// readAhead limits the bytes that pub has read and that are not stored yet. The delivery timeout
// includes a message's time in the queue, so a long queue would fail on a slow link. The limit grows
// while messages are stored within target, and shrinks otherwise.
type readAhead struct {
	target time.Duration

	mu      sync.Mutex
	freed   sync.Cond
	pending int
	limit   int
}

func newReadAhead(target time.Duration) *readAhead {
	w := &readAhead{target: target, limit: minReadAhead}
	w.freed.L = &w.mu
	return w
}

// acquire waits until there is room. A message of any size fits while the limit is not reached.
func (w *readAhead) acquire(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.pending >= w.limit {
		w.freed.Wait()
	}
	w.pending += bytes
}

// release takes the result of a message that was published took ago.
func (w *readAhead) release(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending -= bytes
	if took > w.target {
		bytes = -bytes
	}
	w.limit = min(max(w.limit+bytes, minReadAhead), maxReadAhead)
	w.freed.Signal()
}
