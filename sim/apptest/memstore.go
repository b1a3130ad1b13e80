package apptest

import (
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// This file adapts the simulator's object store to real nodes: it makes the store safe for
// concurrent use, and lets its requests take virtual time.

const (
	latency = 10 * time.Millisecond
	// lateWrite is the delay of a write that takes effect after it has failed.
	lateWrite = time.Second
)

// memoryStore is an objectstore.Store that all nodes share.
type memoryStore struct {
	mu      sync.Mutex
	store   *simstore.Store
	failing bool
}

// newMemoryStore returns an empty store. random decides which requests fail.
func newMemoryStore(random *rand.Rand) *memoryStore {
	s := &memoryStore{store: simstore.New()}
	s.store.Inject = func(f simstore.Fault) bool {
		transient := f == simstore.Failure || f == simstore.LostResponse || f == simstore.LatePut || f == simstore.LateDelete
		return s.failing && transient && random.IntN(2) == 0
	}
	s.store.Later = func(apply func()) {
		time.AfterFunc(lateWrite, func() {
			defer s.request().Unlock()
			apply()
		})
	}
	return s
}

// Fail starts or ends a period in which many requests fail. A failed write may still take effect.
func (s *memoryStore) Fail(failing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failing = failing
}

// request waits for the latency and returns the locked mutex.
func (s *memoryStore) request() *sync.Mutex {
	time.Sleep(latency)
	s.mu.Lock()
	return &s.mu
}

// Put implements objectstore.Store.
func (s *memoryStore) Put(key string, body io.ReadSeeker, size int64) error {
	defer s.request().Unlock()
	return s.store.Put(key, body, size)
}

// Get implements objectstore.Store.
func (s *memoryStore) Get(key string, offset int64, buf []byte) (int, error) {
	defer s.request().Unlock()
	return s.store.Get(key, offset, buf)
}

// List implements objectstore.Store.
func (s *memoryStore) List(prefix, after string, limit int) ([]objectstore.Info, error) {
	defer s.request().Unlock()
	return s.store.List(prefix, after, limit)
}

// Delete implements objectstore.Store.
func (s *memoryStore) Delete(key string) error {
	defer s.request().Unlock()
	return s.store.Delete(key)
}

// Close does nothing, because the store outlives each node.
func (s *memoryStore) Close() error { return nil }

// String implements objectstore.Store.
func (s *memoryStore) String() string { return s.store.String() }
